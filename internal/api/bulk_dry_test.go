package api_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/api/auth"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// retriesAll checks the counts of a dry run, and then those of the real one. That also matches the
// tasks that their dependencies block.
func (h *house) retriesAll(f *pb.TaskFilter, blocked int64, want *pb.RetryTasksResponse) {
	h.t.Helper()
	for _, dry := range []bool{true, false} {
		got, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: f, DryRun: dry, IncludeDependents: true})
		want.CountedAt = got.GetCountedAt()
		if err != nil || (got.GetCountedAt() != nil) != dry || !proto.Equal(got, want) {
			h.t.Errorf("dry run %v: got %v, %v; want %v", dry, got, err, want)
		}
		want.Changed, want.Matched = want.GetMatched(), want.GetMatched()+blocked
	}
}

func TestRetryTasks_DependencyCannotBeRetried_BothRunsCountTheTask(t *testing.T) {
	f := &pb.TaskFilter{Function: "f"}
	t.Run("deleted", func(t *testing.T) {
		h := failedBook(t)
		h.deleteAll("page", 2)
		h.retriesAll(f, 3, &pb.RetryTasksResponse{Refused: 3})
	})
	t.Run("in a line", func(t *testing.T) {
		h := cancelledGraph(t, task.FunctionLimits{KeyOrder: task.StrictOrder}, step("t1", "f"), step("t2", "lined", "t1"), step("t3", "f", "t2"), step("other", "f", "t3"))
		h.retriesAll(&pb.TaskFilter{IdPrefix: "t"}, 1, &pb.RetryTasksResponse{
			Matched: 1, Ordered: 1, Refused: 1, Dependents: &pb.RetriedDependents{Left: 1, ContinueTaskIds: []string{"other"}},
		})
	})
	t.Run("replaced", func(t *testing.T) {
		h := cancelledGraph(t, task.FunctionLimits{MaxRunning: 1, OnLimit: task.KeepLatest}, step("a", "lined"), step("b", "f", "a"))
		h.graph(step("newer", "lined"))
		h.retriesAll(f, 1, &pb.RetryTasksResponse{Refused: 1})
	})
}

func TestRetryTasks_CallerMayNoLongerSubmit_BothRunsCountTheTask(t *testing.T) {
	store, file := memory.New(), filepath.Join(t.TempDir(), "auth.yaml")
	mayOnlySubmit := func(t *testing.T, functions string) *house {
		t.Helper()
		token, hash := auth.NewToken()
		if err := os.WriteFile(file, fmt.Appendf(nil, "principals:\n- {name: shop, tokens: [%q], submit: [%s]}\n", hash, functions), 0o600); err != nil {
			t.Fatal(err)
		}
		directory, err := auth.Open(file, auth.Options{})
		if err != nil {
			t.Fatal(err)
		}
		h := serve(t, dispatch.Options{Store: store}, api.Options{Directory: directory})
		h.ctx = metadata.AppendToOutgoingContext(h.ctx, "authorization", "Bearer "+token)
		return h
	}
	all := &pb.TaskFilter{IdPrefix: "t"}
	t.Run("before", func(t *testing.T) {
		h := mayOnlySubmit(t, "f, g")
		h.graph(step("t1", "g"), step("t2", "f", "t1"), step("t3", "f"))
		if _, err := h.tasks.CancelTasks(h.ctx, &pb.CancelTasksRequest{Filter: all}); err != nil {
			t.Fatal(err)
		}
	})
	mayOnlySubmit(t, "f").retriesAll(all, 1, &pb.RetryTasksResponse{Matched: 1, Refused: 2})
}

func TestRetryTasks_DependencyIsOnALaterPage_BothRunsCountItAsMatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, f := serveGraphs(t), &pb.TaskFilter{Function: "f"}
		h.graph(step("a", "f"), step("b", "g"), step("z", "f", "a", "b"))
		var between []*pb.EnqueueTask
		for _, id := range numbered("m", 1000) {
			between = append(between, step(id, "f"))
		}
		h.graph(between...)
		for _, function := range []string{"f", "g"} {
			if _, err := h.tasks.CancelTasks(h.ctx, &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: function}}); err != nil {
				t.Fatal(err)
			}
		}
		h.retriesAll(f, 0, &pb.RetryTasksResponse{Matched: 1002, Dependencies: 1})
	})
}
