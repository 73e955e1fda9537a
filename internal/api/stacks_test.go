package api_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/apitest"
)

const someStack = "handler.py, line 7"

func failsWithStack(*pb.AssignTask) *pb.TaskResult {
	return &pb.TaskResult{Failure: &pb.Failure{Reason: "BAD", Message: "no", Stack: someStack}}
}

// finish runs a task to its end, and returns what GetTask says then.
func (h *house) finish(ctx context.Context, t *pb.EnqueueTask) *pb.Task {
	h.t.Helper()
	ran, err := h.tasks.RunTask(ctx, &pb.RunTaskRequest{Task: t})
	if err != nil || !ran.GetDone() {
		h.t.Fatalf("run: %v, %v", ran, err)
	}
	got, err := h.tasks.GetTask(ctx, &pb.GetTaskRequest{TaskId: ran.GetTask().GetTaskId()})
	if err != nil {
		h.t.Fatal(err)
	}
	return got.GetTask()
}

func TestAssignTask_SubmittedAndDurable_HasKeyAndPriority(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	h.worker("w", 1, "f").Work(func(a *pb.AssignTask) *pb.TaskResult {
		return &pb.TaskResult{Result: fmt.Append(nil, a.GetKey(), "/", a.GetPriority())}
	})
	if got := h.finish(h.ctx, &pb.EnqueueTask{Function: "f", Key: "acme", Priority: 5}); string(got.GetResult()) != "acme/5" {
		t.Errorf("durable: the worker saw %q", got.GetResult())
	}
	for want, req := range map[string]*pb.SubmitRequest{"shop/1": {Function: "f", Key: "shop", Priority: 1}, "/3": {Function: "f"}} {
		if got, err := h.tasks.Submit(h.ctx, req); err != nil || string(got.GetResult()) != want {
			t.Errorf("submitted: the worker saw %q, %v; want %q", got.GetResult(), err, want)
		}
	}
}

func TestStack_OfFailedAttempt_ComesOnlyFromGetTask(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	h.worker("w", 1, "f").Work(failsWithStack)
	got := h.finish(h.ctx, &pb.EnqueueTask{Function: "f", TaskId: "a", OnFinish: &pb.Callback{Function: "next"}})
	if got.GetAttempts()[0].GetFailure().GetStack() != someStack || got.GetNoRetry() != pb.NoRetry_NO_RETRY_NOT_REQUESTED {
		t.Errorf("GetTask: %v", got)
	}
	without := func(m proto.Message, err error) {
		t.Helper()
		if text := fmt.Sprint(m); err != nil || !strings.Contains(text, "BAD") || strings.Contains(text, someStack) {
			t.Errorf("%T: %v, %v; want the failure without its stack", m, m, err)
		}
	}
	without(h.tasks.Submit(h.ctx, &pb.SubmitRequest{Function: "f"}))
	without(h.tasks.RunTask(h.ctx, &pb.RunTaskRequest{Task: &pb.EnqueueTask{Function: "f"}}))
	without(h.tasks.WaitTask(h.ctx, &pb.WaitTaskRequest{TaskId: "a"}))
	without(h.tasks.ListTasks(h.ctx, &pb.ListTasksRequest{}))
	without(h.tasks.ExplainTask(h.ctx, &pb.ExplainTaskRequest{TaskId: "a"}))
	next := h.register(&pb.Register{WorkerId: "v", Slots: 2, Functions: []string{"next"}, Notes: true})
	without(next.Task(), nil) // the callback
	_, err := h.tasks.Enqueue(h.ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "next", After: &pb.After{TaskIds: []string{"a"}, Always: true}}}})
	without(next.Task(), err) // its inputs
}

func TestStack_CallerWithoutContent_IsWithheld(t *testing.T) {
	d, as := apitest.Principals(t, map[string]string{"shop": `submit: [f]`, "ops": `observe: true`, "dev": `observe: true, payloads: true`, "w": `work: [f]`})
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	h.ctx = as(h.ctx, "w")
	h.worker("w", 1, "f").Work(failsWithStack)
	h.finish(as(t.Context(), "shop"), &pb.EnqueueTask{Function: "f", TaskId: "a"})
	for who, want := range map[string]string{"shop": someStack, "dev": someStack, "ops": ""} {
		got, err := h.tasks.GetTask(as(t.Context(), who), &pb.GetTaskRequest{TaskId: "a"})
		if err != nil || got.GetTask().GetAttempts()[0].GetFailure().GetStack() != want {
			t.Errorf("%s gets %v, %v; want the stack %q", who, got, err, want)
		}
	}
}

func TestStack_EndUser_IsWithheld(t *testing.T) {
	d, as := endUsers(t)
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{Directory: d})
	ses, err := h.d.Attach(dispatch.Registration{WorkerID: "w", Functions: []string{"f"}, Slots: 1})
	if err != nil {
		t.Fatal(err)
	}
	alice := as(h.ctx, "alice")
	if _, err := h.tasks.Enqueue(alice, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "f", TaskId: "a"}}}); err != nil {
		t.Fatal(err)
	}
	var f dispatch.Frame
	for len(f.Assign) == 0 {
		if err := ses.Next(&f); err != nil {
			t.Fatal(err)
		}
	}
	ses.Results([]dispatch.Result{{TaskID: "a", Token: f.Assign[0].Token, Failure: &task.Failure{Reason: "BAD", Stack: someStack}}})
	got := h.finish(alice, &pb.EnqueueTask{Function: "f", TaskId: "a"})
	if f := got.GetAttempts()[0].GetFailure(); f.GetReason() != "BAD" || f.GetStack() != "" {
		t.Errorf("the end user sees %v", f)
	}
	if r, err := h.d.Task(h.ctx, "a"); err != nil || r.Attempts[0].Stack() != someStack {
		t.Errorf("the balancer has %v, %v", r, err)
	}
}

func TestStack_HundredLongOnes_KeepsTheNewest(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	h.worker("w", 1, "f").Work(func(a *pb.AssignTask) *pb.TaskResult {
		return &pb.TaskResult{Failure: &pb.Failure{Retry: true, Stack: strings.Repeat("é", 10_000) + fmt.Sprint(" ", a.GetAttempt())}}
	})
	soon := durationpb.New(time.Millisecond)
	got := h.finish(h.ctx, &pb.EnqueueTask{Function: "f", TaskId: "a", MaxAttempts: 100, Backoff: &pb.Backoff{Initial: soon, Maximum: soon}})
	if len(got.GetAttempts()) != 100 || got.GetNoRetry() != pb.NoRetry_NO_RETRY_ATTEMPTS_USED {
		t.Fatalf("%d attempts, %v", len(got.GetAttempts()), got.GetNoRetry())
	}
	for _, a := range got.GetAttempts() {
		stack := a.GetFailure().GetStack()
		if kept := strings.HasSuffix(stack, fmt.Sprint(" ", a.GetAttempt())); kept != (a.GetAttempt() > 92) || len(stack) > task.MaxFailureStack {
			t.Errorf("attempt %d has a stack of %d bytes", a.GetAttempt(), len(stack))
		}
	}
}

func TestExplainTask_FailedTask_SaysWhyNoAttemptFollowed(t *testing.T) {
	h := serve(t, dispatch.Options{Store: memory.New()}, api.Options{})
	h.worker("w", 1, "f").Work(func(a *pb.AssignTask) *pb.TaskResult {
		return &pb.TaskResult{Failure: &pb.Failure{Retry: a.GetTaskId() != "final", RetryAfterMs: (30 * 24 * time.Hour).Milliseconds()}}
	})
	for want, sent := range map[string]*pb.EnqueueTask{
		"did not ask for a retry": {Function: "f", TaskId: "final"},
		"used up: 1 of 1":         {Function: "f", TaskId: "once", MaxAttempts: 1},
		"time to live ended":      {Function: "f", TaskId: "late", TimeToLive: durationpb.New(time.Hour)},
	} {
		h.finish(h.ctx, sent)
		if x, err := h.tasks.ExplainTask(h.ctx, &pb.ExplainTaskRequest{TaskId: sent.GetTaskId()}); err != nil || !strings.Contains(x.GetExplanation(), want) {
			t.Errorf("%q, %v; want %q in it", x.GetExplanation(), err, want)
		}
	}
}
