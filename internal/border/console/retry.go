package console

import (
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// A retry in the console includes the dependents. While the store has no index of them, that is refused
// before anything has changed, and the console retries the tasks alone.

// retryByForm retries a task with the options of the posted form.
func (a *action) retryByForm(id string) error {
	req := &pb.RetryTaskRequest{TaskId: id, FromName: a.r.PostFormValue("from_name")}
	req.DropSignal = a.r.PostFormValue("drop_signal") != ""
	switch a.r.PostFormValue("repeat") {
	case "all":
		req.RepeatFailed = true
	case "selected":
		req.RepeatSteps = a.r.PostForm["repeat_steps"]
		if len(req.GetRepeatSteps()) == 0 {
			return &fieldError{"repeat", a.T["NoStepSelected"]}
		}
	}
	return a.api.retryTask(req)
}

func (cl *clients) retryTask(req *pb.RetryTaskRequest) error {
	req.IncludeDependents = cl.hasCancelledDependents(req.GetTaskId())
	_, err := cl.tasks.RetryTask(cl.r.Context(), req)
	return err
}

func (cl *clients) retryTasks(req *pb.RetryTasksRequest) (*pb.RetryTasksResponse, error) {
	req.IncludeDependents = true
	resp, err := cl.tasks.RetryTasks(cl.r.Context(), req)
	if status.Code(err) == codes.FailedPrecondition {
		req.IncludeDependents = false
		return cl.tasks.RetryTasks(cl.r.Context(), req)
	}
	return resp, err
}

// hasCancelledDependents reports whether a task is known to have a dependent that is cancelled.
func (cl *clients) hasCancelledDependents(id string) bool {
	filter := &pb.TaskFilter{After: id, State: pb.TaskState_TASK_STATE_CANCELLED}
	resp, _ := cl.tasks.ListTasks(cl.r.Context(), &pb.ListTasksRequest{Filter: filter, PageSize: 1})
	return len(resp.GetTasks()) > 0
}
