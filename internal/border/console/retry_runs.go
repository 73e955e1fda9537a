package console

import (
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/survey"
	"reparto/internal/wire/convert"
)

// Limits of the search for the runs of children.
const (
	maxSelected = 10_000
	maxRuns     = 1000
	runsTime    = 10 * time.Second
)

// failedRuns has the runs whose retry lets the failed children of a filter run again. A child can't be retried
// by itself, since its parent has ended.
type failedRuns struct {
	// roots are the first tasks of these runs, oldest first, without those that the filter selects itself.
	roots []*pb.Task
	// children counts the children of roots, and covered those of the runs that the filter selects.
	children, covered int64
	more              bool // the search has stopped at a limit
}

func (cl *clients) failedRuns(f *filter) (found failedRuns, err error) {
	deadline := time.Now().Add(runsTime)
	selected, more, err := cl.selectFailed(f, deadline)
	if err != nil {
		return found, err
	}
	found.more = more
	isSelected := map[string]bool{}
	for _, t := range selected {
		isSelected[t.GetTaskId()] = true
	}
	parents, retryable := map[string]*pb.Task{}, map[string]bool{}
	for _, t := range selected {
		if !survey.AnsweredFor(t) {
			continue
		}
		if len(found.roots) == maxRuns || time.Now().After(deadline) {
			found.more = true
			break
		}
		root, err := cl.failedRoot(t, parents)
		if err != nil {
			return found, err
		}
		id := root.GetTaskId()
		if _, asked := retryable[id]; !asked && root != nil && !isSelected[id] {
			if retryable[id] = cl.mayRetryInBulk(root, f.countedAt); retryable[id] {
				found.roots = append(found.roots, root)
			}
		}
		if isSelected[id] {
			found.covered++
		} else if retryable[id] {
			found.children++
		}
	}
	slices.SortFunc(found.roots, func(a, b *pb.Task) int {
		return a.GetEnqueueTime().AsTime().Compare(b.GetEnqueueTime().AsTime())
	})
	return found, nil
}

func failedOrExpired(s pb.TaskState) bool {
	return s == pb.TaskState_TASK_STATE_FAILED || s == pb.TaskState_TASK_STATE_EXPIRED
}

// selectFailed lists the failed and expired tasks of a filter. more means that it has stopped at a limit.
func (cl *clients) selectFailed(f *filter, deadline time.Time) (all []*pb.Task, more bool, _ error) {
	for _, state := range []string{"FAILED", "EXPIRED"} {
		if f.State != "" && f.State != state {
			continue
		}
		inState := *f
		inState.State = state
		selected, err := inState.wire()
		if err != nil {
			return nil, false, err
		}
		req := &pb.ListTasksRequest{Filter: selected, PageSize: 1000}
		for first := true; first || req.GetPageToken() != ""; first = false {
			if len(all) >= maxSelected || time.Until(deadline) < runsTime/2 {
				return all, true, nil
			}
			resp, err := cl.tasks.ListTasks(cl.r.Context(), req)
			if err != nil {
				return nil, false, err
			}
			for _, t := range resp.GetTasks() {
				t.Failure = nil // it may be long
				all = append(all, t)
			}
			req.PageToken = resp.GetNextPageToken()
		}
	}
	return all, false, nil
}

// failedRoot returns the first task of a child's run; nil unless all tasks up to it have failed or expired.
// parents has the tasks that were read before, and nil for those that are gone.
func (cl *clients) failedRoot(t *pb.Task, parents map[string]*pb.Task) (*pb.Task, error) {
	for survey.AnsweredFor(t) {
		id := t.GetParentId()
		if _, read := parents[id]; !read {
			req := &pb.GetTaskRequest{TaskId: id, View: pb.TaskView_TASK_VIEW_BASIC, Blobs: true}
			resp, err := cl.tasks.GetTask(cl.r.Context(), req)
			if err != nil && status.Code(err) != codes.NotFound {
				return nil, err
			}
			if parents[id] = resp.GetTask(); err == nil {
				parents[id].Attempts, parents[id].Metadata, parents[id].Failure = nil, nil, nil
			}
		}
		parent := parents[id]
		reused := parent.GetEnqueueTime().AsTime().After(t.GetEnqueueTime().AsTime())
		if !failedOrExpired(parent.GetState()) || reused {
			return nil, nil
		}
		t = parent
	}
	return t, nil
}

// mayRetryInBulk asks whether RetryTasks would take a task. Unlike RetryTask, that leaves out what would
// overtake or replace newer tasks.
func (cl *clients) mayRetryInBulk(t *pb.Task, countedAt time.Time) bool {
	only := &pb.TaskFilter{
		IdPrefix: t.GetTaskId(), Function: t.GetFunction(), State: t.GetState(), NoParent: t.GetParentId() == "",
		EnqueuedFrom: t.GetEnqueueTime(), EnqueuedBefore: timestamppb.New(t.GetEnqueueTime().AsTime().Add(time.Microsecond)),
		CountedAt: convert.Timestamp(countedAt),
	}
	resp, err := cl.tasks.RetryTasks(cl.r.Context(), &pb.RetryTasksRequest{Filter: only, DryRun: true})
	return err == nil && resp.GetMatched() > 0 && resp.GetOrdered() == 0
}

// retryRuns retries tasks, and skips those that have changed meanwhile.
func (cl *clients) retryRuns(roots []*pb.Task) (retried int64, _ error) {
	for _, t := range roots {
		err := cl.retryTask(&pb.RetryTaskRequest{TaskId: t.GetTaskId()})
		if code := status.Code(err); err == nil {
			retried++
		} else if code != codes.FailedPrecondition && code != codes.NotFound {
			return retried, err
		}
	}
	return retried, nil
}

// aboutRuns adds the runs to the sentence of a retry about its other tasks.
func (lc locale) aboutRuns(n bulkCounts, others string) string {
	text := fmt.Sprintf(lc.T["WouldRetryRuns"], lc.bound(n.children, !n.moreRuns), lc.bound(n.runs, !n.moreRuns))
	if n.matched == 0 {
		return text
	}
	return others + " " + text
}
