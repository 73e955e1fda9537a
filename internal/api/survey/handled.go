package survey

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// AnsweredFor reports whether a task has a parent that answers for it: one that handles its failure, or fails too.
func AnsweredFor(t *pb.Task) bool { return t.GetParentId() != "" && !t.GetDetached() }

// ended has some tasks that have failed or expired. A parent ends after its children, so the newest ones
// include the parents that have passed on their failures.
type ended struct {
	byID map[string]*pb.Task
	// lastStart has, by parent, when it started the last of these children.
	lastStart map[string]time.Time
}

func newEnded(tasks []*pb.Task) ended {
	e := ended{byID: make(map[string]*pb.Task, len(tasks)), lastStart: map[string]time.Time{}}
	for _, t := range tasks {
		e.byID[t.GetTaskId()] = t
		if start := t.GetEnqueueTime().AsTime(); AnsweredFor(t) && start.After(e.lastStart[t.GetParentId()]) {
			e.lastStart[t.GetParentId()] = start
		}
	}
	return e
}

// handled reports whether the failure of a task needs no action, because an ancestor has not passed it on.
func (e ended) handled(t *pb.Task) bool {
	for range len(e.byID) + 1 { // reused IDs can form a cycle
		if !AnsweredFor(t) {
			break
		}
		parent := e.byID[t.GetParentId()]
		passedOn := parent.GetFailure().GetReason() == string(reason.DependencyFailed)
		if !passedOn || e.wentOn(t) {
			return true
		}
		t = parent
	}
	return false
}

// wentOn reports whether a task's parent has started the child that it has failed with after this one had ended.
// Children that are started in parts may fail meanwhile, so it judges only manual tasks.
func (e ended) wentOn(t *pb.Task) bool {
	return t.GetManual() && t.GetFinishTime().AsTime().Before(e.lastStart[t.GetParentId()])
}

// childPages limits the listings of FailedChildren.
const childPages = 10

// FailedChildren returns the failed children that a filter selects, the newest first, without those that were
// handled. With an error, it returns those found before it.
func FailedChildren(ctx context.Context, list ListTasks, filter *pb.TaskFilter) ([]*pb.Task, error) {
	ctx, cancel := context.WithTimeout(ctx, timeLimit)
	defer cancel()
	failed, err := listEnded(ctx, list, pb.TaskState_TASK_STATE_FAILED, nil, childPages)
	all := newEnded(failed)
	if proto.Size(filter) > 0 && slices.ContainsFunc(failed, func(t *pb.Task) bool { return t.GetParentId() != "" }) {
		var again error
		failed, again = listEnded(ctx, list, pb.TaskState_TASK_STATE_FAILED, filter, childPages)
		err = cmp.Or(err, again)
	}
	return slices.DeleteFunc(failed, func(t *pb.Task) bool { return t.GetParentId() == "" || all.handled(t) }), err
}

// listEnded returns up to most pages of the tasks in a final state, the newest first.
func listEnded(
	ctx context.Context, list ListTasks, state pb.TaskState, filter *pb.TaskFilter, most int,
) (all []*pb.Task, _ error) {
	req := &pb.ListTasksRequest{State: state, Filter: filter, Order: pb.TaskOrder_TASK_ORDER_FINISHED, PageSize: pageSize}
	for range most {
		resp, err := list(ctx, req)
		for _, t := range resp.GetTasks() {
			if f := t.GetFailure(); len(f.GetMessage()) > maxMessage {
				f.Message = strings.Clone(f.GetMessage()[:maxMessage])
			}
			all = append(all, t)
		}
		req.PageToken = resp.GetNextPageToken()
		if err != nil || req.GetPageToken() == "" {
			return all, err
		}
	}
	return all, ErrTooMany
}
