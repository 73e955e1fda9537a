package api_test

import (
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func TestCancelTasks_Graph_StartsNoJoinAndCountsAsTheDryRun(t *testing.T) {
	h := serveGraphs(t)
	pages := numbered("g:page", 600)
	var graph []*pb.EnqueueTask
	for _, id := range pages {
		graph = append(graph, step(id, "page"))
	}
	h.graph(graph...)
	h.graph(with(with(step("g:book", "merge", pages[599]), always), omitted), step("g:after", "merge", pages[599]))
	h.joiner("merge")
	for _, dry := range []bool{true, false} {
		resp, err := h.tasks.CancelTasks(h.ctx, &pb.CancelTasksRequest{Filter: &pb.TaskFilter{IdPrefix: "g:"}, DryRun: dry})
		if err != nil || resp.Matched != 602 || !dry && resp.Changed != 602 {
			t.Fatalf("dry run %v: %v, %v", dry, resp, err)
		}
	}
	for _, id := range []string{"g:book", "g:after"} {
		if got := h.node(id); len(got.Attempts) > 0 || got.Cause != nil || got.State != pb.TaskState_TASK_STATE_CANCELLED {
			t.Errorf("%s: %v", id, got)
		}
	}
}

func TestRetryTasks_KeepLatest_RevivesOnlyTheNewestOfAKey(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New(), FileLimits: map[string]task.FunctionLimits{"sync": {KeyMaxRunning: 1, OnLimit: task.KeepLatest}}}, api.Options{})
	for _, id := range []string{"old", "new"} {
		h.graph(with(step(id, "sync"), func(t *pb.EnqueueTask) { t.Key = "k" }))
		if _, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: id}); err != nil {
			t.Fatal(err)
		}
	}
	resp, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "sync"}})
	if err != nil || resp.Changed != 1 || resp.Ordered != 1 || h.node("new").FinishTime != nil {
		t.Errorf("got %v, %v; want only the newer task retried", resp, err)
	}
}
