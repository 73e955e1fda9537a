package grpcport

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// breakable is a store that fails on demand.
type breakable struct {
	*memory.Store
	mu    sync.Mutex
	cause error
}

func (b *breakable) fail(cause error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.cause = cause
}

func (b *breakable) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.cause != nil {
		return nil, b.cause
	}
	return b.Store.Write(ctx, changes)
}

// enqueue submits one durable task, which must be accepted.
func (h *house) enqueue(f *pb.EnqueueTask) string {
	h.t.Helper()
	resp, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{f}})
	if err != nil || resp.Results[0].Error != nil {
		h.t.Fatalf("%v: %v, %v", f, resp, err)
	}
	return resp.Results[0].TaskId
}

func (h *house) explains(id string) *pb.ExplainTaskResponse {
	h.t.Helper()
	x, err := h.tasks.ExplainTask(h.ctx, &pb.ExplainTaskRequest{TaskId: id})
	if err != nil {
		h.t.Fatal(err)
	}
	return x
}

// TestDurableTask_EachStep_IsVisible follows a task from the client's call to the worker and back,
// and queries it at each step.
func TestDurableTask_EachStep_IsVisible(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New(), StoreName: "memory:"}, api.Options{})
	if _, err := h.admin.PauseFunction(h.ctx, &pb.PauseFunctionRequest{Function: "f"}); err != nil {
		t.Fatal(err)
	}
	w := h.worker("w1", 1, "f")
	first, urgent := h.enqueue(&pb.EnqueueTask{Function: "f", Payload: []byte("first"), Priority: 5}), h.enqueue(&pb.EnqueueTask{Function: "f", Priority: 1})
	x := h.explains(first)
	if x.State != pb.TaskState_TASK_STATE_QUEUED || !x.Paused || x.Workers != 1 || x.FreeSlots != 1 {
		t.Errorf("a task that waits: %v", x)
	}
	if r, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: first, Timeout: durationpb.New(1)}); err != nil || r.Done {
		t.Errorf("%v, %v: want an answer without an outcome", r, err)
	}
	if list, err := h.admin.ListFunctions(h.ctx, &pb.ListFunctionsRequest{}); err != nil || !list.Functions[0].Paused || list.Functions[0].Queued != 2 {
		t.Errorf("%v, %v: want f paused, and a wait that ended to leave its task there", list, err)
	}
	if r, err := h.admin.ResumeFunction(h.ctx, &pb.ResumeFunctionRequest{Function: "f"}); err != nil || !r.WasPaused {
		t.Fatal(r, err)
	}
	a := w.Task()
	if a.TaskId != urgent {
		t.Errorf("%s came first, want the urgent one", a.TaskId)
	}
	if x = h.explains(urgent); x.State != pb.TaskState_TASK_STATE_RUNNING || x.WorkerId != "w1" || x.LastHeardAgo == nil {
		t.Errorf("a task that runs: %v", x)
	}
	w.Answer(a, "out")
	b := w.Task()
	w.Fail(b, &pb.Failure{Reason: "BROKEN"})
	r, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: first, View: pb.TaskView_TASK_VIEW_FULL})
	if err != nil || !r.Done || r.Task.Failure.GetReason() != "BROKEN" || string(r.Task.Payload) != "first" || len(r.Task.Attempts) != 1 || r.Task.ForgetTime == nil {
		t.Errorf("%v, %v: want the failure", r, err)
	}
	if _, err := h.tasks.RetryTask(h.ctx, &pb.RetryTaskRequest{TaskId: first}); err != nil {
		t.Fatal(err)
	}
	c := w.Task()
	if c.TaskId != first || c.Attempt != 2 || !slices.Contains(w.Acked, a.Token) || !slices.Contains(w.Acked, b.Token) {
		t.Errorf("%v, acknowledged %v: want the second attempt, and both results taken", c, w.Acked)
	}
	_, err = h.tasks.RetryTask(h.ctx, &pb.RetryTaskRequest{TaskId: first})
	wants(t, err, refused{codes.FailedPrecondition, "TASK_NOT_FINISHED", "", false})
	if r, err := h.tasks.CancelTask(h.ctx, &pb.CancelTaskRequest{TaskId: first}); err != nil || r.Task.State != pb.TaskState_TASK_STATE_CANCELLED {
		t.Errorf("%v, %v", r, err)
	}
	if got := w.Cancelled(); got.Token != c.Token {
		t.Errorf("%v, want the cancel", got)
	}
	list, err := h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{State: pb.TaskState_TASK_STATE_SUCCEEDED})
	if err != nil || len(list.Tasks) != 1 || list.Tasks[0].TaskId != urgent {
		t.Errorf("%v, %v: want the one that succeeded", list, err)
	}
	if x = h.explains(urgent); x.State != pb.TaskState_TASK_STATE_SUCCEEDED || x.Explanation == "" {
		t.Errorf("a task that is over: %v", x)
	}
	if _, err := h.admin.DrainWorker(h.ctx, &pb.DrainWorkerRequest{WorkerId: "w1"}); err != nil {
		t.Fatal(err)
	}
	if f := w.Recv(); f.Drain == nil || !f.Drain.Leave {
		t.Errorf("%v, want the worker to be told to leave", f)
	}
}

// TestStore_Fails_OnlyItsCallsAreRefused: calls that need the disk are refused, and the others still work.
func TestStore_Fails_OnlyItsCallsAreRefused(t *testing.T) {
	store := &breakable{Store: memory.New()}
	h := serve(t, dispatch.Options{Store: store}, api.Options{})
	h.worker("w1", 4, "f").Work(apitest.Echo)
	id := h.enqueue(&pb.EnqueueTask{Function: "f", Payload: []byte("x")})
	if r, err := h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: id}); err != nil || string(r.Task.Result) != "x" {
		t.Fatal(r, err)
	}
	store.fail(errors.New("no space left"))
	resp, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f"}, {Function: "f", TaskId: "mine"}}})
	if err != nil {
		t.Fatal(err)
	}
	for i, id := range []string{"", "mine"} {
		if r := resp.Results[i]; r.TaskId != id || r.Error.GetReason() != "STORE_UNAVAILABLE" || r.Error.GetRetryAfterMs() == 0 {
			t.Errorf("task %d: %v", i, r)
		}
	}
	if info, err := h.admin.GetServerInfo(h.ctx, &pb.GetServerInfoRequest{}); err != nil || info.StoreError == "" {
		t.Errorf("%v, %v: want the operator to see it", info, err)
	}
	_, err = h.admin.PauseFunction(h.ctx, &pb.PauseFunctionRequest{Function: "f"})
	wants(t, err, refused{codes.Unavailable, "STORE_UNAVAILABLE", "", true})
	if r, err := h.tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f", Payload: []byte("y")}); err != nil || string(r.Result) != "y" {
		t.Errorf("%v, %v: Submit goes on without a store", r, err)
	}
	store.fail(nil)
	testkit.Eventually(h.t, "the store is seen to work again", func() bool { return h.d.Info().StoreError == nil })
	h.enqueue(&pb.EnqueueTask{Function: "f", TaskId: "mine"})
}

// TestRestart_WorkerClaims_NothingRunsAgain: the worker lists its running and finished
// tasks, and none of them runs again.
func TestRestart_WorkerClaims_NothingRunsAgain(t *testing.T) {
	store := memory.New()
	before := serve(t, dispatch.Options{Store: store}, api.Options{})
	w := before.worker("w1", 2, "f")
	var claims []*pb.RunningTask
	for i := range 2 {
		before.enqueue(&pb.EnqueueTask{Function: "f", TaskId: fmt.Sprint("t", i)})
		a := w.Task()
		claims = append(claims, &pb.RunningTask{TaskId: a.TaskId, Attempt: a.Attempt, Token: a.Token, Finished: i == 1})
	}
	before.d.Close() // first, so that the ending stream does not requeue tasks
	before.s.Close()

	after := serve(t, dispatch.Options{Store: store}, api.Options{})
	if x := after.explains("t0"); x.WorkerId != "w1" || x.RunAt == nil || x.RunningFor != nil {
		t.Errorf("a task that waits for its worker: %v", x)
	}
	w = after.register(&pb.Register{WorkerId: "w1", Functions: []string{"f"}, Slots: 1, Running: claims})
	if !w.Ack.AcknowledgesResults {
		t.Error("the ack does not say that results are acknowledged")
	}
	for _, c := range claims {
		w.Answer(&pb.AssignTask{TaskId: c.TaskId, Attempt: c.Attempt, Token: c.Token}, "out-"+c.TaskId)
		r, err := after.tasks.WaitTask(after.ctx, &pb.WaitTaskRequest{TaskId: c.TaskId})
		if err != nil || !r.Done || string(r.Task.Result) != "out-"+c.TaskId || len(r.Task.Attempts) != 1 {
			t.Errorf("%s: %v, %v; want the result of its only attempt", c.TaskId, r, err)
		}
	}
}
