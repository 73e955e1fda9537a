package console

import (
	"math"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// stepPath returns the page of a task with the whole value of one step.
func stepPath(id, name string) string { return withParameter(taskPath(id), "step", name) + "#step" }

// stepValue reads the value of a step, or of the signal that a receive has taken.
func (p *page) stepValue(id, name string) ([]byte, error) {
	req := &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_FULL, Blobs: true, Steps: true, ValueOf: name}
	resp, err := p.api.tasks.GetTask(p.r.Context(), req, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return nil, err
	}
	whole := func(value []byte, size int64) ([]byte, error) {
		if int64(len(value)) < size {
			return nil, status.Error(codes.PermissionDenied, p.T["StepWithheld"])
		}
		return value, nil
	}
	for _, s := range resp.GetTask().GetSignals() {
		if name != "" && s.GetTakenBy() == name {
			return whole(s.GetValue(), s.GetValueBytes())
		}
	}
	for _, s := range resp.GetTask().GetSteps() {
		if s.GetName() == name {
			return whole(s.GetValue(), s.GetValueBytes())
		}
	}
	return nil, status.Errorf(codes.NotFound, "the task has no step %q; choose one on its page", short(name, 128))
}

func (p *page) stepContent(t *pb.Task, name string) (content, error) {
	value, err := p.stepValue(t.GetTaskId(), name)
	c := p.content("step", value, nil, t)
	c.Name, c.Open = p.T["FailedStep"]+" "+clean(name), true
	c.Path = withParameter(c.Path, "name", name)
	return c, err
}

func (p *page) downloadStep(w http.ResponseWriter, id, name string) {
	value, err := p.stepValue(id, name)
	if err != nil {
		p.fail(w, err)
		return
	}
	sendFile(w, id, "step", value)
}
