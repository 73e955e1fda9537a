package worker_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/repartotest"
	"reparto/worker"
)

func TestHandlersWith_FirstIsOutermost(t *testing.T) {
	var order []string
	log := func(name string) func(worker.Handler) worker.Handler {
		return func(next worker.Handler) worker.Handler {
			return func(ctx context.Context, t worker.Task) ([]byte, error) {
				order = append(order, name)
				defer func() { order = append(order, "/"+name) }()
				return next(ctx, t)
			}
		}
	}
	plain := worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) {
		order = append(order, "handler")
		return nil, nil
	}}
	if _, err := plain.With(log("a"), log("b"))["f"](t.Context(), worker.Task{}); err != nil {
		t.Fatal(err)
	}
	if want := []string{"a", "b", "handler", "/b", "/a"}; !slices.Equal(order, want) {
		t.Errorf("called in the order %v, want %v", order, want)
	}
	order = nil
	if _, err := plain["f"](t.Context(), worker.Task{}); err != nil || len(order) != 1 {
		t.Errorf("With changed the handlers that it was called on: %v, %v", order, err)
	}
}

func TestOnError_GetsErrorsAndPanics(t *testing.T) {
	var mu sync.Mutex
	got := map[string]error{}
	b := repartotest.Start(t)
	boom := errors.New("boom")
	b.Work(worker.Handlers{"f": func(_ context.Context, t worker.Task) ([]byte, error) {
		switch string(t.Payload) {
		case "error":
			return nil, worker.Fail("BOOM", boom)
		case "panic":
			panic("ouch")
		}
		return nil, nil
	}}, worker.Options{OnError: func(ctx context.Context, t worker.Task, err error) {
		mu.Lock()
		defer mu.Unlock()
		got[fmt.Sprintf("%s %s %v", t.Function, t.Payload, ctx.Err())] = err
		panic("a hook that panics costs nothing")
	}})
	c := b.Client()
	for payload, reason := range map[string]string{"error": "BOOM", "panic": "PANIC", "fine": ""} {
		_, err := c.Submit(t.Context(), client.Task{Function: "f", Payload: []byte(payload)})
		if failed, _ := errors.AsType[*client.TaskError](err); (err != nil) != (reason != "") || err != nil && failed.Reason != reason {
			t.Errorf("%s: %v, want the reason %q", payload, err, reason)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	panicked, ok := errors.AsType[*worker.PanicError](got["f panic <nil>"])
	if len(got) != 2 || !errors.Is(got["f error <nil>"], boom) || !ok || panicked.Value != "ouch" || len(panicked.Stack) == 0 {
		t.Errorf("the hook got %v", got)
	}
}

func TestOnError_ResultTooLarge_GetsThatFailure(t *testing.T) {
	b, got := repartotest.Start(t), make(chan error, 1)
	large := func(context.Context, worker.Task) ([]byte, error) { return make([]byte, 3<<20+1), nil }
	b.Work(worker.Handlers{"f": large}, worker.Options{OnError: func(_ context.Context, _ worker.Task, err error) { got <- err }})
	_, err := b.Client().Submit(t.Context(), client.Task{Function: "f"})
	failed, _ := errors.AsType[*client.TaskError](err)
	if failed == nil || failed.Reason != "RESULT_TOO_LARGE" || len(got) != 1 || (<-got).Error() != failed.Message {
		t.Errorf("the task ends with %v, and the hook did not get that", err)
	}
}

func TestOnError_AttemptIsStopped_GetsAnError(t *testing.T) {
	for name, task := range map[string]client.DurableTask{
		"timeout":      {Function: "f", MaxAttempts: 1, AttemptTimeout: time.Minute},
		"expiry":       {Function: "f", TTL: time.Minute},
		"cancellation": {Function: "f"},
		"late result":  {Function: "late", MaxAttempts: 1, AttemptTimeout: time.Minute},
		"late expiry":  {Function: "late", TTL: time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, got := repartotest.Start(t), make(chan error, 1)
				wait := func(ctx context.Context, _ worker.Task) ([]byte, error) {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				late := func(context.Context, worker.Task) ([]byte, error) {
					time.Sleep(2 * time.Minute)
					return nil, nil
				}
				hook := func(_ context.Context, _ worker.Task, err error) { got <- err }
				b.Work(worker.Handlers{"f": wait, "late": late}, worker.Options{OnError: hook})
				id, err := b.Client().Enqueue(t.Context(), task)
				synctest.Wait()
				if err == nil && name == "cancellation" {
					_, err = b.Client().CancelTask(t.Context(), id)
				}
				if err != nil {
					t.Fatal(err)
				}
				select {
				case err = <-got:
				case <-time.After(5 * time.Minute):
				}
				if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("the hook got %v", err)
				}
			})
		})
	}
}
