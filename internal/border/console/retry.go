package console

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// A retry in the console includes the dependents. While the store has no index of them, that is refused
// before anything has changed, and the console retries the tasks alone.

// retryByForm retries a task with the options of the posted form.
func (p *page) retryByForm(id string) error {
	req := &pb.RetryTaskRequest{TaskId: id, FromName: p.r.PostFormValue("from_name")}
	req.DropSignal = p.r.PostFormValue("drop_signal") != ""
	switch p.r.PostFormValue("repeat") {
	case "all":
		req.RepeatFailed = true
	case "selected":
		req.RepeatSteps = p.r.PostForm["repeat_steps"]
		if len(req.GetRepeatSteps()) == 0 {
			return status.Error(codes.InvalidArgument, p.T["NoStepSelected"])
		}
	}
	return p.retryTask(req)
}

func (p *page) retryTask(req *pb.RetryTaskRequest) error {
	req.IncludeDependents = p.hasCancelledDependents(req.GetTaskId())
	_, err := p.tasks.RetryTask(p.r.Context(), req)
	return err
}

func (p *page) retryTasks(req *pb.RetryTasksRequest) (*pb.RetryTasksResponse, error) {
	req.IncludeDependents = true
	resp, err := p.tasks.RetryTasks(p.r.Context(), req)
	if status.Code(err) == codes.FailedPrecondition {
		req.IncludeDependents = false
		return p.tasks.RetryTasks(p.r.Context(), req)
	}
	return resp, err
}

// hasCancelledDependents reports whether a task is known to have a dependent that is cancelled.
func (p *page) hasCancelledDependents(id string) bool {
	filter := &pb.TaskFilter{After: id, State: pb.TaskState_TASK_STATE_CANCELLED}
	resp, _ := p.tasks.ListTasks(p.r.Context(), &pb.ListTasksRequest{Filter: filter, PageSize: 1})
	return len(resp.GetTasks()) > 0
}
