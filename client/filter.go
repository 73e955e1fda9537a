package client

import (
	"context"
	"fmt"
	"iter"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/paging"
)

// Filter selects enqueued tasks. A task must match every field that is set.
type Filter struct {
	State    State
	Function string
	// Owner is the principal that enqueued the task.
	Owner string
	// WorkerID is the worker of the last attempt.
	WorkerID string
	// Reason is why the task has no result, as in TaskError.Reason and Error.Reason.
	Reason string
	// IDPrefix is the beginning of the ID.
	IDPrefix string
	// From and Before limit when the task was enqueued: at or after From, before Before.
	From, Before time.Time
	// Waiting selects the tasks that wait for dependencies.
	Waiting bool
	// Metadata are pairs that the task has among others. This is the slowest condition.
	Metadata map[string]string
}

func (f *Filter) wire() (*pb.TaskFilter, error) {
	state := pb.TaskState(pb.TaskState_value[statePrefix+string(f.State)])
	if f.State != "" && stateOf(state) != f.State { // an unknown state would select all tasks
		return nil, &Error{Code: codes.InvalidArgument, Reason: string(reason.State), Message: fmt.Sprintf("there is no state %q; give one of the constants, such as %q", f.State, Failed)}
	}
	to := &pb.TaskFilter{
		State: state, Function: f.Function, Owner: f.Owner, WorkerId: f.WorkerID, Reason: f.Reason, IdPrefix: f.IDPrefix, Metadata: f.Metadata, Waiting: f.Waiting,
	}
	if !f.From.IsZero() {
		to.EnqueuedFrom = timestamppb.New(f.From)
	}
	if !f.Before.IsZero() {
		to.EnqueuedBefore = timestamppb.New(f.Before)
	}
	return to, nil
}

// List yields enqueued tasks, ordered by ID from the highest: newest first if the
// balancer or an SDK made the IDs. It requests one page at a time, so tasks may appear
// and disappear during the iteration. It ends at the first error.
func (c *Client) List(ctx context.Context, f Filter) iter.Seq2[TaskInfo, error] {
	return paging.All(func(token string) ([]*pb.Task, string, error) {
		filter, err := f.wire()
		if err != nil {
			return nil, "", err
		}
		// state and function are beside the filter for balancers that do not know it.
		req := &pb.ListTasksRequest{State: filter.State, Function: filter.Function, Filter: filter, PageSize: paging.Size, PageToken: token}
		resp, err := callWithRetry(ctx, c, "", c.tasks.ListTasks, req)
		return resp.GetTasks(), resp.GetNextPageToken(), err
	}, infoOf)
}

// BulkOptions are options of CancelTasks and RetryTasks.
type BulkOptions struct {
	// DryRun only counts the tasks.
	DryRun bool
}

// BulkResult is the result of CancelTasks and RetryTasks.
type BulkResult struct {
	// Matched is how many tasks were selected, and Changed how many of them were changed.
	// Others have changed by themselves meanwhile.
	Matched int64 `json:"matched"`
	Changed int64 `json:"changed"`
}

// CancelTasks cancels all tasks without an outcome that the filter selects. The filter must
// not be empty. CancelTasks blocks until all are cancelled, which takes a call for every
// 10,000 tasks. If one fails, the result still counts the tasks of the earlier ones.
func (c *Client) CancelTasks(ctx context.Context, f Filter, o BulkOptions) (BulkResult, error) {
	return bulk(f, func(f *pb.TaskFilter, token string) (bulkResponse, error) {
		return callWithRetry(ctx, c, "", c.tasks.CancelTasks, &pb.CancelTasksRequest{Filter: f, DryRun: o.DryRun, PageToken: token})
	})
}

// RetryTasks is like CancelTasks, but retries the failed, cancelled and expired tasks.
func (c *Client) RetryTasks(ctx context.Context, f Filter, o BulkOptions) (BulkResult, error) {
	return bulk(f, func(f *pb.TaskFilter, token string) (bulkResponse, error) {
		return callWithRetry(ctx, c, "", c.tasks.RetryTasks, &pb.RetryTasksRequest{Filter: f, DryRun: o.DryRun, PageToken: token})
	})
}

type bulkResponse interface {
	GetMatched() int64
	GetChanged() int64
	GetNextPageToken() string
}

// bulk repeats a call until all selected tasks were handled.
func bulk(f Filter, call func(f *pb.TaskFilter, token string) (bulkResponse, error)) (all BulkResult, err error) {
	filter, err := f.wire()
	if err != nil {
		return all, err
	}
	for token := ""; ; {
		resp, err := call(filter, token)
		if err != nil {
			return all, err
		}
		all.Matched, all.Changed = all.Matched+resp.GetMatched(), all.Changed+resp.GetChanged()
		if token = resp.GetNextPageToken(); token == "" {
			return all, nil
		}
	}
}
