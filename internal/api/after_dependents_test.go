package api_test

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/store/storetest"
)

func TestRetryTask_DependentsAreLeft_AnswerCountsThemAndARepeatIncludesThem(t *testing.T) {
	h := failedBook(t)
	resp, err := h.tasks.RetryTask(h.ctx, &pb.RetryTaskRequest{TaskId: "bad-1"})
	if d := resp.GetDependents(); err != nil || d.GetLeft() != 3 || !slices.Equal(d.GetContinueTaskIds(), []string{"bad-1"}) {
		t.Fatalf("got %v, %v; want 3 left", d, err)
	}
	h.succeeds("bad-1", "bad-1")
	resp, err = h.tasks.RetryTask(h.ctx, &pb.RetryTaskRequest{TaskId: "bad-1", IncludeDependents: true})
	if d := resp.GetDependents(); err != nil || d.GetRetried() != 3 || d.GetLeft() != 0 {
		t.Fatalf("got %v, %v; want 3 retried", d, err)
	}
	h.succeeds("book", wholeBook)
}

func TestRetryTasks_WithDependents_DryRunCountsWhatIsThenRetried(t *testing.T) {
	h := failedBook(t)
	for _, dry := range []bool{true, false} {
		resp, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "page"}, DryRun: dry, IncludeDependents: true})
		if err != nil || resp.Matched != 2 || resp.Dependents.GetRetried() != 3 || dry && h.node("book").Cause == nil {
			t.Fatalf("dry run %v: %v, %v", dry, resp, err)
		}
	}
	h.succeeds("book", wholeBook)
}

func TestListTasks_After_PagesThroughTheDependents(t *testing.T) {
	h := failedBook(t)
	var ids []string
	for req := (&pb.ListTasksRequest{Filter: &pb.TaskFilter{After: "bad-1"}, PageSize: 1}); len(ids) == 0 || req.PageToken != ""; {
		resp, err := h.tasks.ListTasks(h.ctx, req)
		if err != nil || len(resp.Tasks) != 1 {
			t.Fatalf("got %v, %v", resp, err)
		}
		ids, req.PageToken = append(ids, resp.Tasks[0].TaskId), resp.NextPageToken
	}
	if !slices.Equal(ids, []string{"right", "left"}) {
		t.Errorf("got %v", ids)
	}
}

func TestDeleteTasks_CancelledJoinLacksAResult_ThatTaskGoesOnlyWithTheJoin(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("g:good", "page"), step("g:stop", "other"), step("g:book", "f", "g:good", "g:stop"))
	if _, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: "g:stop"}); err != nil {
		t.Fatal(err)
	}
	h.ends("g:book", pb.TaskState_TASK_STATE_CANCELLED, "DEPENDENCY_FAILED")
	h.joiner("page").Work(describe)
	h.succeeds("g:good", "g:good")
	_, err := h.tasks.DeleteTask(h.ctx, &pb.DeleteTaskRequest{TaskId: "g:good"})
	wants(t, err, refused{code: codes.FailedPrecondition, reason: "TASK_NOT_FINISHED"})
	if resp, err := h.tasks.DeleteTasks(h.ctx, &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{Function: "page"}}); err != nil || resp.Needed != 1 || resp.Changed != 0 {
		t.Errorf("alone: %v, %v", resp, err)
	}
	if resp, err := h.tasks.DeleteTasks(h.ctx, &pb.DeleteTasksRequest{Filter: &pb.TaskFilter{IdPrefix: "g:"}}); err != nil || resp.Changed != 3 {
		t.Errorf("with its graph: %v, %v", resp, err)
	}
}

func TestRetryTasks_JoinNeedsATaskCancelledByHand_LeavesBoth(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("bad-1", "page"), step("charge", "other"), step("ship", "f", "bad-1", "charge"), step("mail", "f", "ship"))
	if _, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: "charge"}); err != nil {
		t.Fatal(err)
	}
	h.joiner("page").Work(describe)
	h.ends("bad-1", pb.TaskState_TASK_STATE_FAILED, "BAD")
	h.ends("mail", pb.TaskState_TASK_STATE_CANCELLED, "DEPENDENCY_FAILED")
	for _, dry := range []bool{true, false} {
		resp, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "page"}, DryRun: dry, IncludeDependents: true})
		if err != nil || resp.Matched != 1 || resp.Dependents.GetLeft() != 2 || h.node("charge").State != pb.TaskState_TASK_STATE_CANCELLED {
			t.Fatalf("dry run %v: %v, %v", dry, resp, err)
		}
	}
	resp, err := h.tasks.RetryTask(h.ctx, &pb.RetryTaskRequest{TaskId: "charge", IncludeDependents: true})
	if err != nil || resp.Dependents.GetRetried() != 2 {
		t.Errorf("by its ID: %v, %v", resp, err)
	}
}

func TestRetryTasks_OthersMustRunFirst_CountsThemLikeItsDryRun(t *testing.T) {
	for name, c := range map[string]struct {
		prefix                      string
		include                     bool
		dependencies, retried, left int64
	}{
		"of a selected task": {"left", false, 1, 0, 2},
		"of a dependent":     {"bad-1", true, 1, 3, 0},
	} {
		h := failedBook(t)
		for _, dry := range []bool{true, false} {
			r, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{IdPrefix: c.prefix}, DryRun: dry, IncludeDependents: c.include})
			if err != nil || r.Matched != 1 || r.Dependencies != c.dependencies || r.Dependents.GetRetried() != c.retried || r.Dependents.GetLeft() != c.left {
				t.Errorf("%s, dry run %v: %v, %v", name, dry, r, err)
			}
		}
	}
}

func TestRetry_CallerLeavesDuringTheFirstWrite_StillIncludesTheDependents(t *testing.T) {
	for _, bulk := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			store := storetest.NewFaulty(memory.New())
			h := serve(t, dispatch.Options{Store: store}, api.Options{})
			h.graph(step("first", "page"), step("second", "f", "first"))
			_, _ = h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: "first"})
			h.ends("second", pb.TaskState_TASK_STATE_CANCELLED, "DEPENDENCY_FAILED")
			gate := store.Gate()
			ctx, cancel := context.WithTimeout(h.ctx, time.Second)
			defer cancel()
			if bulk {
				_, _ = h.tasks.RetryTasks(ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "page"}, IncludeDependents: true})
			} else {
				_, _ = h.tasks.RetryTask(ctx, &pb.RetryTaskRequest{TaskId: "first", IncludeDependents: true})
			}
			synctest.Wait()
			close(gate)
			synctest.Wait()
			if got := h.node("second").State; got != pb.TaskState_TASK_STATE_SCHEDULED {
				t.Errorf("bulk %v: the dependent is %v", bulk, got)
			}
		})
	}
}
