package api

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
)

// listFilter returns the filter of a ListTasks request, whose state and function may be
// beside it.
func listFilter(req *pb.ListTasksRequest) (*pb.TaskFilter, error) {
	f := &pb.TaskFilter{}
	proto.Merge(f, req.GetFilter())
	if f.State != 0 && req.GetState() != 0 && f.State != req.GetState() {
		return nil, Invalid("state", "differs from filter.state; give one of them")
	}
	if f.Function != "" && req.GetFunction() != "" && f.Function != req.GetFunction() {
		return nil, Invalid("function", "differs from filter.function; give one of them")
	}
	f.State, f.Function = cmp.Or(f.State, req.GetState()), cmp.Or(f.Function, req.GetFunction())
	return f, nil
}

// readable converts a filter to a query for the tasks that the caller may read.
func readable(ctx context.Context, f *pb.TaskFilter) (task.Query, error) {
	who := admission.From(ctx)
	if err := checkContentFilter(who, f); err != nil {
		return task.Query{}, err
	}
	if !listsQuestions(who, f) {
		return owned(ctx, f, who.SeesAll())
	}
	q, err := filterFromWire(f)
	q.Manual = q.Manual || !who.Rights().MaySubmitAny()
	q.Visible = func(r *task.Record) bool { return seesTask(who, r) }
	return q, err
}

// changeable converts a filter to a query for the tasks that the caller may change. The
// filter must not be empty.
func changeable(ctx context.Context, f *pb.TaskFilter) (task.Query, error) {
	if proto.Size(f) == proto.Size(&pb.TaskFilter{CountedAt: f.GetCountedAt()}) {
		return task.Query{}, Invalid("filter", "is empty and would select all tasks; set at least one of its fields")
	}
	if f.GetIgnoreCase() {
		return task.Query{}, Invalid("filter", "has ignore_case, which is only for listings; give the texts in their case")
	}
	if unknown := f.ProtoReflect().GetUnknown(); len(unknown) > 0 {
		number, _, _ := protowire.ConsumeTag(unknown)
		problem := fmt.Sprintf("has the field %d, which this balancer would ignore; update the balancer", number)
		return task.Query{}, Invalid("filter", problem)
	}
	if f.GetEnqueuedBefore().AsTime().IsZero() { // a query takes Go's zero time for no limit
		return task.Query{}, Invalid("filter", "has the year 1 as enqueued_before; give a time, or leave it out")
	}
	if f.GetChangedBefore().AsTime().IsZero() {
		return task.Query{}, Invalid("filter", "has the year 1 as changed_before; give a time, or leave it out")
	}
	if f.GetCountedAt().AsTime().IsZero() {
		return task.Query{}, Invalid("filter", "has the year 1 as counted_at; give the time of the dry run")
	}
	return owned(ctx, f, admission.From(ctx).MayChange("") == nil)
}

// owned converts a filter to a query for tasks of all owners, or only of the caller.
func owned(ctx context.Context, f *pb.TaskFilter, all bool) (task.Query, error) {
	q, err := filterFromWire(f)
	if who := admission.From(ctx); err == nil && !all {
		if q.Owner != "" {
			err = Refuse(who.MayChange(q.Owner))
		}
		q.Owner = who.Owner()
	}
	return q, err
}

// maxOwner is the longest owner that a filter may name. Those of end users consist of two
// names.
const maxOwner = 1024

func filterFromWire(f *pb.TaskFilter) (q task.Query, err error) {
	q = task.Query{
		State: task.State(f.GetState()), Function: f.GetFunction(), Owner: f.GetOwner(), Key: f.GetKey(), Worker: f.GetWorkerId(),
		Reason: f.GetReason(), ErrorType: f.GetErrorType(), Prefix: f.GetIdPrefix(), After: f.GetAfter(), Metadata: f.GetMetadata(),
		Parent: f.GetParentId(), NoParent: f.GetNoParent(), Manual: f.GetManual(), ErrorMessage: f.GetErrorMessage(),
	}
	if q.Parent != "" && q.NoParent {
		return q, Invalid("filter", "has a parent and no_parent, so no task could match; give one of them")
	}
	if n := f.GetState(); n < 0 || n > pb.TaskState(task.Expired) {
		return q, Invalid("state", fmt.Sprintf("is %d, which is none; give 1 to %d, or 0 for all", n, task.Expired))
	}
	if q.Waiting = f.GetWaiting(); q.Waiting && q.State == task.None {
		q.State = task.Scheduled
	}
	for _, name := range []struct {
		text  string
		check func(string) error
	}{{q.Function, task.CheckFunctionName}, {q.Worker, task.CheckWorkerID}} {
		if name.text == "" {
			continue
		}
		if err := name.check(name.text); err != nil {
			return q, Refuse(err)
		}
	}
	for _, id := range []string{q.Prefix, q.After, q.Parent} {
		if id != "" && err == nil {
			err = task.CheckID(id)
		}
	}
	if err := checkAuthorizationFilter(q.Metadata); err != nil {
		return q, err
	}
	for _, err := range []error{
		err, task.CheckText("owner", q.Owner, maxOwner), task.CheckText("reason", q.Reason, task.MaxFailureReason),
		task.CheckMetadata("metadata", q.Metadata), task.CheckKey(q.Key), task.CheckText("error_type", q.ErrorType, task.MaxErrorType),
		task.CheckText("error_message", q.ErrorMessage, task.MaxFailureMessage),
	} {
		if err != nil {
			return q, Invalid("filter", err.Error())
		}
	}
	if f.GetIgnoreCase() {
		ignoreCase(&q)
	}
	if f.GetErrorGroup() != "" {
		if err := selectGroup(&q, f.GetErrorGroup()); err != nil {
			return q, err
		}
	}
	if f.GetUnhandled() {
		q.Unhandled, q.State = true, cmp.Or(q.State, task.Failed)
		q.Conditions = append(q.Conditions, func(r *task.Record) bool { return r.State == task.Failed })
	}
	if q.EnqueuedFrom, err = timeFromWire(f.GetEnqueuedFrom()); err != nil {
		return q, err
	}
	if q.ChangedBefore, err = timeFromWire(f.GetChangedBefore()); err != nil {
		return q, err
	}
	if q.CountedAt, err = timeFromWire(f.GetCountedAt()); err != nil {
		return q, err
	}
	q.EnqueuedBefore, err = timeFromWire(f.GetEnqueuedBefore())
	return q, err
}

func timeFromWire(t *timestamppb.Timestamp) (time.Time, error) {
	if t == nil {
		return time.Time{}, nil
	}
	if err := t.CheckValid(); err != nil {
		return time.Time{}, Invalid("filter", "has a time that is none: "+err.Error())
	}
	return t.AsTime(), nil
}
