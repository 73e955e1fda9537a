package client

import (
	"context"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/optional"
)

// NewTime says when a task should run instead. The zero value means now.
type NewTime struct {
	// RunAt is the new time; one in the past means now. Set this or Delay, not both.
	RunAt time.Time
	// Delay is the time from the call to the new time.
	Delay time.Duration
	// TTL is the time from the new time to a new deadline. 0: only a default one moves.
	TTL time.Duration
}

// RunNow ends the delay or the backoff of a task; see Reschedule. A queued task stays as it is.
func (c *Client) RunNow(ctx context.Context, id string) (TaskInfo, error) {
	return c.Reschedule(ctx, id, NewTime{})
}

// Reschedule moves a task that waits only for its time: for the end of a delay, a debounce, a backoff
// or a snooze. It returns the task once that is on disk.
//
// The error is an *Error. TASK_NOT_SCHEDULED says that the task is in another state, perhaps because
// the call has started it and its first answer was lost. TASK_WAITING says that it sleeps in its
// handler, or waits for other tasks or an answer, and TASK_EXPIRES_FIRST that it needs a new TTL.
func (c *Client) Reschedule(ctx context.Context, id string, to NewTime) (TaskInfo, error) {
	resp, err := callWithRetry(ctx, c, id, c.tasks.RescheduleTask, &pb.RescheduleTaskRequest{
		TaskId: id, RunAt: convert.Timestamp(to.RunAt), Delay: convert.Duration(max(to.Delay, 0)),
		TimeToLive: convert.Duration(to.TTL),
	})
	return infoOf(resp.GetTask()), err
}

// RescheduleOptions are options of RescheduleTasks.
type RescheduleOptions struct {
	// DryRun only counts the tasks.
	DryRun bool
	// RetriesOnly selects only the tasks of which an attempt has failed or was lost, and no delayed ones.
	RetriesOnly bool
}

// RescheduleTasks is like CancelTasks, but gives the scheduled tasks a new time. BulkResult.Refused
// counts those for which Reschedule would return an error.
func (c *Client) RescheduleTasks(
	ctx context.Context, f Filter, to NewTime, options ...RescheduleOptions,
) (BulkResult, error) {
	o := optional.Merge(options)
	return bulk(f, func(f *pb.TaskFilter, token string) (bulkResponse, error) {
		return callWithRetry(ctx, c, "", c.tasks.RescheduleTasks, &pb.RescheduleTasksRequest{
			Filter: f, DryRun: o.DryRun, RetriesOnly: o.RetriesOnly, PageToken: token,
			RunAt: convert.Timestamp(to.RunAt), Delay: convert.Duration(max(to.Delay, 0)),
			TimeToLive: convert.Duration(to.TTL),
		})
	})
}
