package survey

import (
	"cmp"
	"context"
	"slices"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/runs"
)

// Listings have no attempts, so each example costs calls.
const (
	// maxRetriedFunctions is how many functions are searched for retries and kept failures. Those with the most
	// retries come first.
	maxRetriedFunctions = 16
	maxCandidates       = 3
	// firstBackoffPage is how many tasks are listed of a function that has had no retry yet. Most are only delayed.
	firstBackoffPage = 200
)

// Retry is a task that waits after a failed attempt, or after a failed try of a step.
type Retry struct {
	TaskID  string
	Attempt *pb.Attempt
	// Tasks counts those of the function that were found.
	Tasks int64
}

// waitingFunctions returns some functions that have scheduled tasks, those with the most retries first.
func waitingFunctions(ctx context.Context, c Services, cluster bool) []*pb.Function {
	resp, _ := c.ListFunctions(ctx, &pb.ListFunctionsRequest{PageSize: pageSize, Cluster: cluster})
	functions := slices.DeleteFunc(resp.GetFunctions(), func(f *pb.Function) bool { return f.GetScheduled() == 0 })
	slices.SortStableFunc(functions, func(a, b *pb.Function) int { return cmp.Compare(b.GetRetried(), a.GetRetried()) })
	return functions[:min(len(functions), maxRetriedFunctions)]
}

// retried returns examples by function. A call that fails leaves one out.
func retried(ctx context.Context, c Services, functions []*pb.Function) map[string]Retry {
	all := map[string]Retry{}
	for _, f := range functions {
		if r := latestRetry(ctx, c, f); r.Attempt != nil {
			all[f.GetName()] = r
		}
	}
	return all
}

func latestRetry(ctx context.Context, c Services, f *pb.Function) Retry {
	filter := &pb.TaskFilter{State: pb.TaskState_TASK_STATE_SCHEDULED, Function: f.GetName()}
	req := &pb.ListTasksRequest{Filter: filter, PageSize: pageSize}
	if f.GetRetried() == 0 {
		req.PageSize = firstBackoffPage
	}
	page, _ := c.ListTasks(ctx, req)
	tasks := page.GetTasks()
	var waiting int64
	for _, t := range tasks {
		waiting += int64(min(failures(t), 1))
	}
	tasks = slices.DeleteFunc(tasks, func(t *pb.Task) bool { return f.GetRetried() == 0 && failures(t) == 0 })
	slices.SortFunc(tasks, func(a, b *pb.Task) int {
		failedFirst := cmp.Compare(min(failures(b), 1), min(failures(a), 1))
		return cmp.Or(failedFirst, b.GetStartTime().AsTime().Compare(a.GetStartTime().AsTime()))
	})
	for _, t := range tasks[:min(len(tasks), maxCandidates)] {
		resp, _ := c.GetTask(ctx, &pb.GetTaskRequest{TaskId: t.GetTaskId(), Blobs: true})
		attempts := resp.GetTask().GetAttempts()
		if len(attempts) == 0 {
			continue
		}
		last := attempts[len(attempts)-1]
		why := reason.Reason(last.GetFailure().GetReason())
		failed := why != "" && why != reason.Suspended && why != reason.Snoozed
		if failed || runs.StepBacksOff(last.GetFailure()) {
			return Retry{TaskID: t.GetTaskId(), Attempt: last, Tasks: max(waiting, 1)}
		}
	}
	return Retry{}
}

// failures returns how many attempts of a listed task have failed, where the backoff of a step counts as one.
func failures(t *pb.Task) int32 {
	if t.GetStepBackoff() {
		return t.GetFailedAttempts() + 1
	}
	return t.GetFailedAttempts()
}
