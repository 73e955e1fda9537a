package api_test

import (
	"errors"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// failedBook returns a house with a graph in which two tasks have failed.
func failedBook(t *testing.T) *house {
	h := serveGraphs(t)
	h.graph(step("good", "f"), step("bad-1", "page"), step("bad-2", "page"), step("left", "f", "bad-1", "good"), step("right", "f", "bad-1", "bad-2"), step("book", "f", "left", "right"))
	h.joiner("f", "page").Work(describe)
	h.succeeds("good", "good")
	for _, id := range []string{"bad-1", "bad-2"} {
		h.ends(id, pb.TaskState_TASK_STATE_FAILED, "BAD")
	}
	for _, id := range []string{"left", "right", "book"} {
		h.ends(id, pb.TaskState_TASK_STATE_CANCELLED, "DEPENDENCY_FAILED")
	}
	return h
}

const wholeBook = "book(left(bad-1,good),right(bad-1,bad-2))"

func (h *house) retryNode(id string) error {
	_, err := h.tasks.RetryTask(h.ctx, &pb.RetryTaskRequest{TaskId: id})
	return err
}

func TestRetryTask_DependenciesFailed_RepeatsOnlyThatPart(t *testing.T) {
	h := failedBook(t)
	if err := h.retryNode("book"); err != nil {
		t.Fatal(err)
	}
	h.succeeds("book", wholeBook)
	for id, want := range map[string]int{"good": 1, "bad-1": 2, "bad-2": 2, "left": 1, "book": 1} {
		if task := h.node(id); len(task.Attempts) != want || task.Cause != nil {
			t.Errorf("%s: %v; want %d attempts and no cause", id, task, want)
		}
	}
}

func TestRetryTasks_Graph_RetriesEachTaskOnceInAnyOrder(t *testing.T) {
	h := failedBook(t)
	resp, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "f"}})
	if err != nil || resp.Matched != 3 || resp.Changed != 3 {
		t.Errorf("got %v, %v; want 3 tasks", resp, err)
	}
	h.succeeds("book", wholeBook)
}

func TestRetryTask_TaskFailedByItself_KeepsItsInputs(t *testing.T) {
	h := serveGraphs(t)
	h.graph(step("a", "page"), step("bad", "f", "a"))
	h.joiner("f", "page").Work(describe)
	h.ends("bad", pb.TaskState_TASK_STATE_FAILED, "BAD")
	h.deleteAll("page", 1)
	if err := h.retryNode("bad"); err != nil {
		t.Fatal(err)
	}
	h.succeeds("bad", "bad(a)")
}

func TestRetryTask_DependencyWasDeleted_IsRefusedUntilItIsEnqueuedAgain(t *testing.T) {
	h := failedBook(t)
	h.deleteAll("page", 2)
	wants(t, h.retryNode("book"), refused{code: codes.FailedPrecondition, reason: "DEPENDENCY_NOT_FOUND"})
	resp, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "f"}})
	if err != nil || resp.Matched != 3 || resp.Changed != 0 {
		t.Errorf("in bulk: %v, %v; want no change", resp, err)
	}
	h.graph(step("bad-1", "other"), step("bad-2", "other"))
	h.worker("other", 2, "other").Work(func(a *pb.AssignTask) *pb.TaskResult { return &pb.TaskResult{Result: []byte(a.TaskId)} })
	if err := h.retryNode("book"); err != nil {
		t.Fatal(err)
	}
	h.succeeds("book", wholeBook)
}

// cancelledGraph returns a house with a limited function "lined", and a graph whose first task was cancelled.
func cancelledGraph(t *testing.T, l task.FunctionLimits, graph ...*pb.EnqueueTask) *house {
	h := serve(t, dispatch.Options{Store: memory.New(), FileLimits: map[string]task.FunctionLimits{"lined": l}}, api.Options{})
	h.graph(graph...)
	if _, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: graph[0].TaskId}); err != nil {
		t.Fatal(err)
	}
	for _, dependent := range graph[1:] {
		h.ends(dependent.TaskId, pb.TaskState_TASK_STATE_CANCELLED, "DEPENDENCY_FAILED")
	}
	return h
}

func TestRetryTask_DependenciesThatTakeTurns_KeepTheirOrderAndAreLeftOutInBulk(t *testing.T) {
	t.Run("strict order", func(t *testing.T) { retryInTurns(t, task.FunctionLimits{KeyOrder: task.StrictOrder}) })
	t.Run("keep-first", func(t *testing.T) { retryInTurns(t, task.FunctionLimits{OnLimit: task.KeepFirst}) })
}

func retryInTurns(t *testing.T, l task.FunctionLimits) {
	h := cancelledGraph(t, l, step("a", "f"), step("b", "f", "a"),
		step("z1", "lined", "b"), step("z2", "lined", "a"), step("z3", "lined", "a"), step("join", "merge", "z3", "z2", "z1"))
	resp, err := h.tasks.RetryTasks(h.ctx, &pb.RetryTasksRequest{Filter: &pb.TaskFilter{Function: "merge"}})
	if err != nil || resp.Changed != 0 || h.node("a").FinishTime == nil {
		t.Fatalf("in bulk: %v, %v; want no change", resp, err)
	}
	if err := h.retryNode("join"); err != nil {
		t.Fatal(err)
	}
	h.joiner("f").Work(describe)
	w := h.joiner("lined")
	for _, want := range []string{"z1", "z2", "z3"} {
		a := w.Task()
		if w.Answer(a, ""); a.TaskId != want {
			t.Fatalf("got %s, want %s", a.TaskId, want)
		}
	}
}

func TestRetryTask_DebouncedDependency_IsRetriedOnlyByItself(t *testing.T) {
	h := cancelledGraph(t, task.FunctionLimits{KeyDebounce: time.Hour}, step("a", "lined"), step("b", "f", "a"))
	wants(t, h.retryNode("b"), refused{code: codes.FailedPrecondition, reason: "DEPENDENCY_FAILED"})
	if err := errors.Join(h.retryNode("a"), h.retryNode("b")); err != nil {
		t.Error(err)
	}
}

func TestRetryTask_ReusedIDClosesACycle_IsRefused(t *testing.T) {
	h := failedBook(t)
	h.deleteAll("page", 2)
	h.graph(step("bad-1", "f", "book"), step("bad-2", "f", "good"))
	testkit.Eventually(t, "the new task has ended", func() bool { return h.node("bad-1").Cause != nil })
	for _, id := range []string{"book", "bad-1", "left"} {
		wants(t, h.retryNode(id), refused{code: codes.FailedPrecondition, reason: "DEPENDENCY_FAILED"})
	}
}
