package server

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestStepBackoff_BesideOtherWaits_IsShownMovedAndCounted(t *testing.T) {
	testkit.Scale(inSimulation, onServers)(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		backoff, nap := sleepFor("charge~retry/1", time.Hour), sleepFor("nap", 3*time.Hour)
		backoff.ErrorType, backoff.ErrorMessage = "HTTPError", "503"
		h.suspend(nap, backoff, &pb.Suspend{Signal: "stop"})
		waiting := h.get("t")
		f := waiting.GetAttempts()[0].GetFailure()
		h.want([]any{waiting.GetStepBackoff(), f.GetStep(), f.GetErrorType(), f.GetMessage()}, "[true charge HTTPError 503]")
		h.wantExplained("t", "charge failed with: 503")

		move := func(delay time.Duration) (time.Duration, error) {
			req := &pb.RescheduleTaskRequest{TaskId: "t", Delay: durationpb.New(delay)}
			resp, err := h.tasks().RescheduleTask(h.Context(), req)
			return time.Until(resp.GetTask().GetRunAt().AsTime()).Round(time.Hour), err
		}
		for delay, want := range map[time.Duration]string{2 * time.Hour: "[2h0m0s <nil>]", 5 * time.Hour: "[3h0m0s <nil>]"} {
			due, err := move(delay)
			h.want([]any{due, err}, want)
		}
		all := &pb.RescheduleTasksRequest{Filter: &pb.TaskFilter{Function: "f"}, RetriesOnly: true}
		moved, err := h.tasks().RescheduleTasks(h.Context(), all)
		h.want([]any{moved.GetChanged(), err}, "[1 <nil>]")
		over := h.resume().GetSteps()
		h.want([]any{len(over), over[0].GetName(), h.holder.s.sample().All.Retried}, "[1 charge~retry/1 1]")

		h.suspend(nap)
		_, err = move(0)
		h.wantRefusal(err, "TASK_WAITING", "the end of a sleep")
	})
}

func TestGetTask_ValueOf_HasAValueBeyondTheLimitOfAll(t *testing.T) {
	inSimulation(t, Options{}, func(s *outputScene) {
		h := &handler{outputScene: s}
		h.step("first", make([]byte, 2<<20))
		h.step("second", make([]byte, 2<<20))
		req := &pb.GetTaskRequest{TaskId: "t", Steps: true, View: pb.TaskView_TASK_VIEW_FULL, ValueOf: "second"}
		resp, err := h.tasks().GetTask(h.Context(), req)
		h.want(err, "<nil>")
		steps := resp.GetTask().GetSteps()
		h.want([]int{len(steps[0].GetValue()), len(steps[1].GetValue())}, "[0 2097152]")
	})
}

// failingOrder counts the calls of a step that never succeeds, and those of its clean-up.
type failingOrder struct{ charges, cleanUps atomic.Int32 }

func (o *failingOrder) handlers() worker.Handlers {
	charge := func(context.Context) error {
		o.charges.Add(1)
		return errors.New("the bank is down")
	}
	return worker.Handlers{
		"order": worker.RetryByDefault(func(ctx context.Context, _ worker.Task) ([]byte, error) {
			if err := worker.OnAbort(ctx, "undo", worker.ChildTask{Function: "undo"}); err != nil {
				return nil, err
			}
			return nil, worker.DoWith(ctx, "charge", worker.StepOptions{Attempts: 3, Backoff: 10 * time.Second}, charge)
		}),
		"undo": func(context.Context, worker.Task) ([]byte, error) {
			o.cleanUps.Add(1)
			return nil, nil
		},
	}
}

// begin returns during the first pause of the second attempt.
func (o *failingOrder) begin(holder, ofWorker *linked) (leave func()) {
	leave = ofWorker.work(o.handlers(), 1)
	_, err := holder.Enqueue(holder.t.Context(), client.DurableTask{ID: "order", Function: "order", MaxAttempts: 2})
	time.Sleep(37 * time.Second)
	if err != nil || o.charges.Load() != 4 {
		holder.t.Fatalf("%d calls, %v; want 4", o.charges.Load(), err)
	}
	return leave
}

func TestStepBackoff_StepKeepsFailing_EndsTheRun(t *testing.T) {
	for name, scene := range map[string]func(*site, *failingOrder) *linked{
		"link": func(s *site, o *failingOrder) *linked {
			a := s.linked("a", Options{})
			o.begin(a, s.linked("b", Options{}))
			return a
		},
		"adoption": func(s *site, o *failingOrder) *linked {
			a, b := s.pair(Options{})
			o.begin(a, a)()
			if err := a.stop(); err != nil {
				s.t.Fatal(err)
			}
			b.work(o.handlers(), 1)
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(t *testing.T, s *site) {
				o := &failingOrder{}
				holder := scene(s, o)
				time.Sleep(2 * time.Minute)
				info, err := holder.Get(t.Context(), "order")
				if info.State != client.Failed || o.charges.Load() != 6 || o.cleanUps.Load() != 1 {
					t.Errorf("%s after %d calls and %d clean-ups, %v", info.State, o.charges.Load(), o.cleanUps.Load(), err)
				}
			})
		})
	}
}
