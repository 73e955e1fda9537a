package client

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/timestamppb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/internal/wire/optional"
)

// Filter selects enqueued tasks. A task must match every field that is set.
//
// Owner, Key, IDPrefix and ParentID are pointers, as in Key: new(tenant). Each call refuses a pointer to an empty
// string, so a tenant's missing name never selects the tasks of all tenants.
type Filter struct {
	// State is the state that the task is in now.
	State State
	// Function is the name of the task's function.
	Function string
	// Owner is the principal that enqueued the task.
	Owner *string
	// Key is the tenant, user or account that the task is for.
	Key *string
	// WorkerID is the worker of the last attempt.
	WorkerID string
	// Reason is why the task has no result, as in TaskError.Reason and Error.Reason.
	Reason string
	// ErrorType is as in TaskError; "-" selects the failures without one.
	ErrorType string
	// ErrorMessage is text that the message of the task's failure contains, in the same case.
	ErrorMessage string
	// IDPrefix is the beginning of the ID.
	IDPrefix *string
	// From and Before limit when the task was enqueued: at or after From, before Before.
	From, Before time.Time
	// ChangedBefore selects the tasks that have been in their present state since before this time.
	ChangedBefore time.Time
	// CountedAt takes BulkResult.CountedAt of a dry run. It leaves out the tasks that have come to match the other
	// fields since, for example by a retry.
	CountedAt time.Time
	// After selects the dependents of the task with this ID.
	After string
	// Waiting selects the tasks that wait for dependencies, children or an answer.
	Waiting bool
	// ParentID selects the children of the task with this ID, and NoParent the tasks that are no children.
	ParentID *string
	NoParent bool
	// Manual selects the manual tasks.
	Manual bool
	// Metadata are pairs that the task has among others. This is the slowest condition. A change refuses a map
	// that is empty and not nil.
	Metadata map[string]string
}

func (f *Filter) wire() (*pb.TaskFilter, error) {
	state := pb.TaskState(pb.TaskState_value[statePrefix+string(f.State)])
	if f.State != "" && stateOf(state) != f.State { // an unknown state would select all tasks
		return nil, &Error{Code: codes.InvalidArgument, Reason: string(reason.State), Message: fmt.Sprintf("there is no state %q; give one of the constants, such as %q", f.State, Failed)}
	}
	to := &pb.TaskFilter{
		State: state, Function: f.Function, WorkerId: f.WorkerID, Reason: f.Reason, Metadata: f.Metadata,
		Waiting: f.Waiting, ErrorType: f.ErrorType, After: f.After, NoParent: f.NoParent, Manual: f.Manual,
		ErrorMessage: f.ErrorMessage, CountedAt: convert.Timestamp(f.CountedAt),
	}
	for _, field := range []struct {
		name     string
		from, to *string
	}{
		{"Key", f.Key, &to.Key},
		{"Owner", f.Owner, &to.Owner},
		{"IDPrefix", f.IDPrefix, &to.IdPrefix},
		{"ParentID", f.ParentID, &to.ParentId},
	} {
		if field.from == nil {
			continue
		}
		if *field.from == "" {
			return nil, emptyCondition(field.name)
		}
		*field.to = *field.from
	}
	if !f.From.IsZero() {
		to.EnqueuedFrom = timestamppb.New(f.From)
	}
	if !f.Before.IsZero() {
		to.EnqueuedBefore = timestamppb.New(f.Before)
	}
	if !f.ChangedBefore.IsZero() {
		to.ChangedBefore = timestamppb.New(f.ChangedBefore)
	}
	return to, nil
}

// emptyCondition refuses a field of a Filter that the balancer would take for no condition.
func emptyCondition(field string) error {
	return &Error{
		Code: codes.InvalidArgument, Reason: string(reason.Filter),
		Message: "Filter." + field + " is empty, and would leave out no task; give a value, or nil",
	}
}

// BulkOptions are options of CancelTasks, RetryTasks and DeleteTasks.
type BulkOptions struct {
	// DryRun only counts the tasks.
	DryRun bool
	// Dependents makes RetryTasks include the dependents, as in RetryOptions.
	Dependents bool
}

// BulkResult is the result of CancelTasks, RetryTasks, RescheduleTasks and DeleteTasks.
type BulkResult struct {
	// Matched is how many tasks were selected, and Changed how many of them were changed.
	// Others have changed by themselves meanwhile.
	Matched int64 `json:"matched"`
	Changed int64 `json:"changed"`
	// Ordered is how many tasks RetryTasks has left out, because their functions have a key order or
	// a debounce. Retry them with RetryTask, in the order in which they should run.
	// It also counts those that newer tasks have replaced under keep-latest.
	Ordered int64 `json:"ordered,omitzero"`
	// Dependents counts the tasks that were cancelled because of the retried ones; nil if there are none.
	Dependents *Dependents `json:"dependents,omitempty"`
	// Dependencies is how many further tasks RetryTasks has retried, because the others need them.
	Dependencies int64 `json:"dependencies,omitzero"`
	// Refused is how many other tasks RetryTasks has left out: those with a dependency that it can't
	// retry, children that are not detached, and those that the caller may not submit. RetryTask
	// retries such a task, or says why it can't. For RescheduleTasks, see there. CancelTasks and DeleteTasks
	// count the tasks that an end user may not change.
	Refused int64 `json:"refused,omitzero"`
	// WithCleanUps is how many of Refused have clean-ups, and so need RetryOptions.From.
	WithCleanUps int64 `json:"with_clean_ups,omitzero"`
	// Needed is how many tasks DeleteTasks has left out, because dependents still need them.
	Needed int64 `json:"needed,omitzero"`
	// CleanUps is how many clean-ups, with their children, CancelTasks or DeleteTasks has left out. These calls remove
	// a clean-up that has yet to do its work only if Filter.Function names its function.
	CleanUps int64 `json:"clean_ups,omitzero"`
	// CountedAt is when a dry run began, by the balancer's clock; zero for a change. See Filter.CountedAt.
	CountedAt time.Time `json:"counted_at,omitzero"`
}

// CancelTasks cancels all tasks without an outcome that the filter selects. The filter must
// not be empty. CancelTasks blocks until all are cancelled, which takes a call for every
// 10,000 tasks. If one fails, the result still counts the tasks of the earlier ones.
func (c *Client) CancelTasks(ctx context.Context, f Filter, options ...BulkOptions) (BulkResult, error) {
	o := optional.Merge(options)
	return bulk(f, func(f *pb.TaskFilter, token string) (bulkResponse, error) {
		return callWithRetry(ctx, c, "", c.tasks.CancelTasks, &pb.CancelTasksRequest{Filter: f, DryRun: o.DryRun, PageToken: token})
	})
}

// RetryTasks is like CancelTasks, but retries the failed, cancelled and expired tasks.
func (c *Client) RetryTasks(ctx context.Context, f Filter, options ...BulkOptions) (BulkResult, error) {
	o := optional.Merge(options)
	return bulk(f, func(f *pb.TaskFilter, token string) (bulkResponse, error) {
		return callWithRetry(ctx, c, "", c.tasks.RetryTasks, &pb.RetryTasksRequest{Filter: f, IncludeDependents: o.Dependents, DryRun: o.DryRun, PageToken: token})
	})
}

// DeleteTasks is like CancelTasks, but deletes the tasks that have their outcome; see DeleteTask.
// It logs a warning if the filter selects only unfinished tasks.
func (c *Client) DeleteTasks(ctx context.Context, f Filter, options ...BulkOptions) (BulkResult, error) {
	o := optional.Merge(options)
	result, err := bulk(f, func(f *pb.TaskFilter, token string) (bulkResponse, error) {
		return callWithRetry(ctx, c, "", c.tasks.DeleteTasks, &pb.DeleteTasksRequest{Filter: f, DryRun: o.DryRun, PageToken: token})
	})
	if err == nil && result == (BulkResult{CountedAt: result.CountedAt}) {
		c.warnOfUnfinished(ctx, f)
	}
	return result, err
}

type bulkResponse interface {
	GetMatched() int64
	GetChanged() int64
	GetRefused() int64
	GetNextPageToken() string
	GetCountedAt() *timestamppb.Timestamp
}

// bulk repeats a call until all selected tasks were handled.
func bulk(f Filter, call func(f *pb.TaskFilter, token string) (bulkResponse, error)) (all BulkResult, err error) {
	if f.Metadata != nil && len(f.Metadata) == 0 {
		return all, emptyCondition("Metadata")
	}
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
		if token == "" {
			all.CountedAt = convert.Time(resp.GetCountedAt())
		}
		all.Refused += resp.GetRefused()
		if retried, ok := resp.(*pb.RetryTasksResponse); ok {
			all.Ordered, all.Dependencies = all.Ordered+retried.GetOrdered(), all.Dependencies+retried.GetDependencies()
			all.WithCleanUps += retried.GetWithCleanUps()
			all.Dependents = addDependents(all.Dependents, retried.GetDependents())
		}
		if cancelled, ok := resp.(*pb.CancelTasksResponse); ok {
			all.CleanUps += cancelled.GetCleanUps()
		}
		if deleted, ok := resp.(*pb.DeleteTasksResponse); ok {
			all.Needed += deleted.GetNeeded()
			all.CleanUps += deleted.GetCleanUps()
		}
		if token = resp.GetNextPageToken(); token == "" {
			return all, nil
		}
	}
}
