package httpport

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/text/parse"
)

// taskIDHeader carries the ID of a task whose result is the whole body.
const taskIDHeader = "Reparto-Task-Id"

// The content types of a result whose worker has named none.
const (
	textType   = "text/plain; charset=utf-8"
	binaryType = "application/octet-stream"
)

func typeOfResult(result []byte) string {
	if utf8.Valid(result) {
		return textType
	}
	return binaryType
}

func setResultHeaders(h http.Header, id, contentType string) {
	h.Set(taskIDHeader, id)
	h.Set("Content-Type", contentType)
	h.Set("X-Content-Type-Options", "nosniff") // a browser must never show a worker's output as a page of this origin
}

// writeOutcome answers with a worker's verdict: the result as it is, or the failure.
func writeOutcome(w http.ResponseWriter, id string, result []byte, failure *pb.Failure) {
	if failure != nil {
		w.Header().Set(taskIDHeader, id)
		writeJSON(w, http.StatusUnprocessableEntity, problemOf(id, failure))
		return
	}
	setResultHeaders(w.Header(), id, cmp.Or(w.Header().Get("Content-Type"), typeOfResult(result)))
	w.Header().Set("Content-Length", strconv.Itoa(len(result)))
	_, _ = w.Write(result) // fails if the client has disconnected
}

// problemOf describes the failure of a task.
func problemOf(id string, failure *pb.Failure) problem {
	return problem{
		Reason:    failure.GetReason(),
		Message:   failure.GetMessage(),
		TaskID:    id,
		ErrorType: failure.GetErrorType(),
		Step:      failure.GetStep(),
	}
}

// sendResultOfCall answers with the large result of a call. ctx must be admitted. If the blob store fails, the answer
// has a signed URL instead, and the object must stay for that URL.
func (b *Border) sendResultOfCall(
	ctx context.Context, w *response, r *http.Request, id string, result *api.LargeResult,
) (hasSentURL bool) {
	err := b.sendLargeResult(ctx, w, r, id, result)
	if err == nil {
		return false
	}
	var url string
	if status.Code(err) == codes.Unavailable {
		url, _ = result.URL(ctx) // without a URL, the answer still says that the call has run
	}
	writeUndelivered(w, undelivered(id, url, err))
	return url != ""
}

// sendResultOfJob answers with the outcome of a durable task, as runFunction does for others. method has returned t
// and large. If the result is large, the download is admitted as another call of that method. An error then means that
// the download was refused, and that the result is still there.
func (b *Border) sendResultOfJob(
	w http.ResponseWriter, r *http.Request, method string, t *pb.Task, large *api.LargeResult,
) error {
	if !large.Exists() {
		return writeResult(w, t)
	}
	ctx, caller, err := b.admit(r.Context(), CallerOf(r), method)
	if err != nil {
		return err
	}
	defer caller.Leave()
	id := t.GetTaskId()
	err = b.sendLargeResult(ctx, w.(*response), r, id, large)
	switch status.Code(err) {
	case codes.Unavailable, codes.FailedPrecondition: // the blob store has failed, or this balancer has none
		writeUndelivered(w, undelivered(id, resultPath(id), err))
	case codes.NotFound:
		writeUndelivered(w, undelivered(id, "", err))
	default:
		return b.services.Refusals.Call(ctx, err)
	}
	return nil
}

func taskPath(id string) string   { return "/v1/tasks/" + parse.Segment(id) }
func resultPath(id string) string { return taskPath(id) + "/result" }

// writeResult is sendResultOfJob for a task without a result in the blob store.
func writeResult(w http.ResponseWriter, t *pb.Task) error {
	if t.GetContentWithheld() && t.GetState() == pb.TaskState_TASK_STATE_SUCCEEDED {
		return api.NewRefusal(codes.PermissionDenied, reason.ContentWithheld,
			"the task has succeeded, but the caller may not see its result: give its principal payloads: true")
	}
	switch t.GetState() {
	case pb.TaskState_TASK_STATE_SUCCEEDED, pb.TaskState_TASK_STATE_FAILED:
		writeOutcome(w, t.GetTaskId(), t.GetResult(), t.GetFailure())
		return nil
	case pb.TaskState_TASK_STATE_CANCELLED:
		return api.NewRefusal(codes.Canceled, reason.TaskCancelled, "the task was cancelled")
	case pb.TaskState_TASK_STATE_EXPIRED:
		return api.NewRefusal(codes.DeadlineExceeded, reason.TaskExpired, "the time limit of the task has passed")
	default:
		return api.NewRefusal(codes.FailedPrecondition, reason.TaskNotFinished,
			"the task has no outcome yet: wait with ?wait=25s, or ask again later")
	}
}
