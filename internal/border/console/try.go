package console

import (
	"cmp"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// tryData is the data of the template "try".
type tryData struct {
	taskForm
	Functions []string // suggestions
	// Original is the page of the task that is copied. Refusal says why it can't be; the page then has no form.
	Original, Refusal string
	IsPiped           bool
}

// try shows the form, filled in from the task in the query if there is one.
func (p *page) try() (any, error) {
	if !p.May.Submit {
		return nil, status.Error(codes.PermissionDenied, "the caller may not submit tasks: give its principal submit")
	}
	d := &tryData{}
	d.Function, d.Payload, d.Limit = p.r.FormValue("function"), p.r.FormValue("payload"), "300"
	id := p.r.FormValue("task")
	if id != "" && p.rejected == nil { // a form that is shown again needs no original, which may be gone
		if err := p.copyTask(d, id); err != nil {
			return nil, err
		}
	}
	if p.May.Observe {
		resp, err := p.api.admin.ListFunctions(p.r.Context(), &pb.ListFunctionsRequest{PageSize: 100, Cluster: true})
		if err != nil {
			return nil, err
		}
		for _, f := range resp.Functions {
			if p.MayEnqueue(f.Name) {
				d.Functions = append(d.Functions, f.Name)
			}
		}
	}
	return d, nil
}

// maxEditable is the size of the largest payload that fits into the form, however a browser encodes it.
const maxEditable = (maxPayloadForm - maxForm) / 3

// copyTask fills in the form from a task, or says why that is impossible.
func (p *page) copyTask(d *tryData, id string) error {
	req := &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_FULL, Blobs: true, Options: true}
	resp, err := p.api.tasks.GetTask(p.r.Context(), req)
	if err != nil {
		return err
	}
	t := resp.GetTask()
	d.Original, d.IsPiped = taskPath(id), t.GetAfter().GetPipe()
	size := max(int64(len(t.GetPayload())), t.GetPayloadBlob().GetSizeBytes())
	most := min(maxEditable, p.info.GetLimits().GetMaxPayloadBytes())
	switch {
	case t.GetContentWithheld():
		d.Refusal = p.T["CopyIsWithheld"]
		return nil
	case d.IsPiped:
		t.Payload = nil // a manual task shows the result of its dependency there
	case size > most:
		d.Refusal = fmt.Sprintf(p.T["CopyIsTooLarge"], p.number(size), p.number(most))
		return nil
	case t.GetPayloadBlob() != nil:
		req.Blobs = false // the balancer then fetches the payload
		if resp, err = p.api.tasks.GetTask(p.r.Context(), req); err != nil {
			return err
		}
	}
	copied := resp.GetOptions()
	copied.Payload, copied.Metadata = resp.GetTask().GetPayload(), resp.GetTask().GetMetadata()
	d.taskForm, err = formOf(copied)
	return err
}

// taskFields are the fields of the form that the balancer's refusals concern.
var taskFields = map[reason.Reason]string{
	reason.Function: "function", reason.MayNotSubmit: "function", reason.Payload: "payload",
	reason.PayloadTooLarge: "payload", reason.TimeToLive: "limit", reason.Key: "key", reason.Priority: "priority",
	reason.Metadata: "metadata",
}

// submit enqueues the task of the form. The page of the task then shows its progress.
func (a *action) submit() (outcome, error) {
	form := readTaskForm(a.r.PostForm)
	t, err := form.task()
	if err != nil {
		return outcome{}, err
	}
	t.TaskId = cmp.Or(t.GetTaskId(), a.r.PostFormValue("ticket")) // a copy of the form may reach another balancer
	resp, err := a.api.tasks.Enqueue(a.r.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{t}})
	if err != nil {
		return outcome{}, atFieldOf(taskFields, err)
	}
	result := resp.GetResults()[0]
	if result.GetError() != nil {
		return outcome{}, form.refusal(result.GetError())
	}
	return outcome{next: taskPath(result.GetTaskId())}, nil
}

// refusal returns the balancer's refusal of the task as the error of a field. One that concerns none, such as a full
// queue, stands at the function, so that the user keeps what was typed.
func (f *taskForm) refusal(refused *pb.Error) error {
	field, isKnown := taskFields[reason.Reason(refused.GetReason())]
	code := codes.Code(refused.GetCode())
	isAboutTheTask := code != codes.ResourceExhausted && code != codes.Unavailable
	switch {
	case isKnown:
	case isAboutTheTask && strings.TrimSpace(f.Options) != "":
		field = "options"
	default:
		field = "function"
	}
	return &fieldError{field, refused.GetMessage()}
}
