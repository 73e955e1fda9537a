package survey

import (
	"cmp"
	"context"
	"slices"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// Listings have no attempts, so each example costs calls.
const (
	maxRetriedFunctions = 16
	maxCandidates       = 3
)

// Retry is a task that waits after a failed attempt.
type Retry struct {
	TaskID  string
	Attempt *pb.Attempt
}

// retried returns examples by function. A call that fails leaves one out; the problem is shown without it.
func retried(ctx context.Context, c Clients, cluster bool) map[string]Retry {
	resp, _ := c.Admin.ListFunctions(ctx, &pb.ListFunctionsRequest{PageSize: pageSize, Cluster: cluster})
	all := map[string]Retry{}
	for _, f := range resp.GetFunctions() {
		if f.GetRetried() > 0 && f.GetScheduled() > 0 && len(all) < maxRetriedFunctions {
			all[f.GetName()] = latestRetry(ctx, c.Tasks, f.GetName())
		}
	}
	return all
}

func latestRetry(ctx context.Context, c pb.TaskServiceClient, function string) Retry {
	filter := &pb.TaskFilter{State: pb.TaskState_TASK_STATE_SCHEDULED, Function: function}
	page, _ := c.ListTasks(ctx, &pb.ListTasksRequest{Filter: filter, PageSize: pageSize})
	tasks := page.GetTasks()
	slices.SortFunc(tasks, func(a, b *pb.Task) int {
		failedFirst := cmp.Compare(min(b.GetFailedAttempts(), 1), min(a.GetFailedAttempts(), 1))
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
		if why != "" && why != reason.Suspended && why != reason.Snoozed {
			return Retry{TaskID: t.GetTaskId(), Attempt: last}
		}
	}
	return Retry{}
}
