package grpcport

import (
	"context"
	"errors"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/apitest"
)

// local returns a client within the process.
func (h *house) local(ctx context.Context) *api.LocalClient {
	c := h.s.services.Local().Client(ctx)
	h.t.Cleanup(c.Close)
	return c
}

// ask submits a task locally and waits for its outcome.
func (h *house) ask(t *pb.StreamTask) *pb.StreamOutcome {
	h.t.Helper()
	got := make(chan *pb.StreamOutcome, 2)
	h.local(h.ctx).Submit(t, func(o *pb.StreamOutcome) { got <- o })
	select {
	case o := <-got:
		return o
	case <-h.ctx.Done():
		h.t.Fatal("no outcome came")
	}
	return nil
}

// TestLocal_InvalidTask_IsRefusedAsOverGRPC: local tasks are refused with the same messages as
// over gRPC.
func TestLocal_InvalidTask_IsRefusedAsOverGRPC(t *testing.T) {
	h := serve(t, dispatch.Options{MaxPayload: 10}, api.Options{})
	c := h.client()
	for i, task := range []*pb.StreamTask{
		{Function: ""}, {Function: "a b"}, {Function: "sum", Payload: make([]byte, 11)},
		{Function: "sum", TimeoutMs: -1}, {Function: "sum", TaskId: "a b"}, {Function: "sum", FailFast: true},
	} {
		task.Number = uint64(i + 1)
		c.submit(task)
		want, got := c.outcome(task.Number).GetError(), h.ask(task).GetError()
		if got.GetReason() == "" || got.GetReason() != want.GetReason() || got.GetMessage() != want.GetMessage() || got.GetCode() != want.GetCode() {
			t.Errorf("%v: %v, want %v", task, got, want)
		}
	}
	if _, tasks := h.s.services.RefusalCounts(); tasks[api.Refused{Code: codes.InvalidArgument, Reason: "INVALID_ARGUMENT"}] != 8 || tasks[api.Refused{Code: codes.Unavailable, Reason: "NO_WORKER"}] != 2 {
		t.Errorf("counted %v, want each of them twice", tasks)
	}
}

func TestLocal_CallerGone_CancelsTask(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	h.client() // waits until the server is running
	ctx, cancel := context.WithCancel(h.ctx)
	told := make(chan *pb.StreamOutcome, 2)
	c := h.local(ctx)
	c.Submit(&pb.StreamTask{Function: "sum"}, func(o *pb.StreamOutcome) { told <- o })
	testkit.Eventually(h.t, "it waits", func() bool { return h.d.Info().Queued == 1 })
	cancel()
	if o := <-told; o != nil {
		t.Errorf("it was told %v, want nothing", o)
	}
	testkit.Eventually(h.t, "it is gone", func() bool { return h.d.Info().Queued == 0 })
	c.Submit(&pb.StreamTask{Function: "sum"}, func(o *pb.StreamOutcome) { told <- o })
	if o, n := <-told, h.d.Info().Queued; o != nil || n != 0 {
		t.Errorf("one who is gone was told %v, and %d wait", o, n)
	}
}

// TestLocal_Outcome_IsNotKept: local callers generate new IDs and never repeat a
// Submit. Keeping each outcome for a minute would fill the memory of a busy text port.
func TestLocal_Outcome_IsNotKept(t *testing.T) {
	h := serve(t, dispatch.Options{}, api.Options{})
	w := h.worker("w", 1, "sum")
	told := make(chan *pb.StreamOutcome, 1)
	h.local(h.ctx).Submit(&pb.StreamTask{Function: "sum", TaskId: "text-1"}, func(o *pb.StreamOutcome) { told <- o })
	w.Answer(w.Task(), "3")
	if o := <-told; string(o.GetResult()) != "3" {
		t.Errorf("got %v", o)
	}
	c := h.client()
	c.submit(&pb.StreamTask{Number: 1, Function: "sum", TaskId: "text-1"}) // would receive a kept outcome
	w.Answer(w.Task(), "4")
	if o := c.outcome(1); string(o.GetResult()) != "4" {
		t.Errorf("got %v", o)
	}
}

// TestLocal_Principal_HasItsLimitsAndRights: the local principal's limits and rights apply, and ended calls
// no longer count.
func TestLocal_Principal_HasItsLimitsAndRights(t *testing.T) {
	d, _ := apitest.Principals(t, map[string]string{"text": `submit: [sum], work: [sum], limits: {tasks_per_second: 0.001, burst: 2, streams: 1}`})
	h := serve(t, dispatch.Options{}, api.Options{Directory: d, LocalPrincipal: "text"})
	if _, err := h.tasks.GetTask(h.ctx, &pb.GetTaskRequest{}); err == nil { // waits until the server is running
		t.Fatal("nobody in particular may ask")
	}
	l := h.s.services.Local()
	err := l.Work(h.ctx, &pb.Register{Functions: []string{"other"}, Slots: 1}, nil)
	if err == nil || !strings.Contains(err.Error(), "principal text may not work for function other") {
		t.Errorf("worked for another function: %v", err)
	}
	done := errors.New("done")
	err = l.Work(h.ctx, &pb.Register{Functions: []string{"sum"}, Slots: 1}, func(ctx context.Context, ses dispatch.Session) error {
		if err := l.Work(ctx, &pb.Register{Functions: []string{"sum"}, Slots: 1}, nil); err == nil || !strings.Contains(err.Error(), "streams at a time") {
			t.Errorf("a second worker: %v", err)
		}
		if got := h.ask(&pb.StreamTask{Function: "other"}).GetError().GetReason(); got != "MAY_NOT_SUBMIT" {
			t.Errorf("another function: %s", got)
		}
		callers, leave := context.WithCancel(ctx)
		told := make(chan *pb.StreamOutcome, 2)
		for range 2 {
			h.local(callers).Submit(&pb.StreamTask{Function: "sum"}, func(o *pb.StreamOutcome) { told <- o })
		}
		if got := h.ask(&pb.StreamTask{Function: "sum"}).GetError().GetReason(); got != "RATE_LIMIT" {
			t.Errorf("a third task: %s", got)
		}
		leave() // before the server stops, which would end these tasks too
		for range 2 {
			if o := <-told; o != nil {
				t.Errorf("told %v", o)
			}
		}
		return done
	})
	if err != done {
		t.Errorf("the worker ended with %v", err)
	}
	if err := l.Work(h.ctx, &pb.Register{Functions: []string{"sum"}, Slots: 1}, func(context.Context, dispatch.Session) error { return nil }); err != nil {
		t.Errorf("after the first has left: %v", err)
	}
}
