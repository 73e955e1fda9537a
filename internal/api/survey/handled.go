package survey

import (
	"context"
	"strings"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// AnsweredFor reports whether a task has a parent that answers for it: one that handles its failure, or fails too.
func AnsweredFor(t *pb.Task) bool { return t.GetParentId() != "" && !t.GetDetached() }

// Ended has some tasks that have failed or expired, by which it judges their children. A parent ends after its
// children, so the newest ones include the parents that have passed on their failures.
type Ended struct {
	byID map[string]*pb.Task
	// lastStart has, by parent, when it started the last of these children.
	lastStart map[string]time.Time
}

// NewEnded returns an Ended with some tasks.
func NewEnded(tasks []*pb.Task) Ended {
	e := Ended{byID: make(map[string]*pb.Task, len(tasks)), lastStart: map[string]time.Time{}}
	for _, t := range tasks {
		e.Add(t)
	}
	return e
}

// Add adds a task.
func (e Ended) Add(t *pb.Task) {
	e.byID[t.GetTaskId()] = t
	if start := t.GetEnqueueTime().AsTime(); AnsweredFor(t) && start.After(e.lastStart[t.GetParentId()]) {
		e.lastStart[t.GetParentId()] = start
	}
}

// Handled reports whether the failure of a task needs no action, because an ancestor has not passed it on.
func (e Ended) Handled(t *pb.Task) bool {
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
func (e Ended) wentOn(t *pb.Task) bool {
	return t.GetManual() && t.GetFinishTime().AsTime().Before(e.lastStart[t.GetParentId()])
}

// listEnded returns up to maxPages of the tasks in a final state, the newest first.
func listEnded(ctx context.Context, list ListTasks, state pb.TaskState) (all []*pb.Task, _ error) {
	req := &pb.ListTasksRequest{State: state, Order: pb.TaskOrder_TASK_ORDER_FINISHED, PageSize: pageSize}
	for range maxPages {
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
