package console

import (
	"strings"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/text/parse"
	"reparto/internal/wire/jsonstring"
)

// tryData is the data of the template "try".
type tryData struct {
	Function, Payload, Limit, Problem string
	Functions                         []string // suggestions
	// Mark is the task.PayloadMark of the original. It does not match an edited payload.
	Mark string
}

// try shows the form, filled in from the task in the query if there is one.
func (p *page) try() (any, error) {
	d := &tryData{Function: p.r.FormValue("function"), Payload: p.r.FormValue("payload"), Limit: "300"}
	if id := p.r.FormValue("task"); id != "" {
		resp, err := p.api.tasks.GetTask(p.r.Context(), &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_FULL, Blobs: true})
		if err != nil {
			return nil, err
		}
		if d.Function = resp.Task.Function; utf8.Valid(resp.Task.Payload) && len(resp.Task.Payload) <= maxShown {
			d.Payload, d.Mark = string(resp.Task.Payload), resp.GetTask().GetMetadata()[task.PayloadMark]
		}
	}
	if p.May.Observe {
		resp, err := p.api.admin.ListFunctions(p.r.Context(), &pb.ListFunctionsRequest{PageSize: 100, Cluster: true})
		if err != nil {
			return nil, err
		}
		for _, f := range resp.Functions {
			d.Functions = append(d.Functions, f.Name)
		}
	}
	return d, nil
}

// submit enqueues the task of the form. The page of the task then shows its progress.
func (a *action) submit() (outcome, error) {
	text := a.r.PostFormValue("limit")
	if _, err := parse.Int(text, 64); err == nil {
		text += "s"
	}
	limit, err := parse.Duration(text)
	if err != nil || limit <= 0 {
		return outcome{}, status.Error(codes.InvalidArgument, "the time limit must be a number of seconds from 1, or a duration such as 5m")
	}
	// A browser sends each line break of a text area as CR LF.
	payload := strings.ReplaceAll(a.r.PostFormValue("payload"), "\r\n", "\n")
	var metadata map[string]string
	if mark := a.r.PostFormValue("mark"); mark != "" && mark == jsonstring.Mark([]byte(payload)) {
		metadata = map[string]string{task.PayloadMark: mark}
	}
	resp, err := a.api.tasks.Enqueue(a.r.Context(), &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{
		Function: strings.TrimSpace(a.r.PostFormValue("function")), Payload: []byte(payload), TimeToLive: durationpb.New(limit),
		Metadata: metadata,
	}}})
	if err != nil {
		return outcome{}, err
	}
	if refused := resp.Results[0].Error; refused != nil {
		return outcome{}, status.Error(codes.Code(refused.Code), refused.Message)
	}
	return outcome{next: taskPath(resp.GetResults()[0].GetTaskId())}, nil
}
