package worker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
	"reparto/worker/workertest"
)

func ExampleServe() {
	var t testkit.Example
	defer t.End()
	b := repartotest.Start(&t)

	ctx, stop := context.WithCancel(context.Background())
	handlers := worker.Handlers{"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }}
	served := make(chan error)
	go func() { served <- worker.Serve(ctx, b.Address(), handlers, worker.Options{DrainTimeout: time.Minute}) }()

	out, err := b.Client().Submit(ctx, client.Task{Function: "echo", Payload: []byte("hola")})
	stop()
	fmt.Println(string(out.Result), err, <-served)
	// Output:
	// hola <nil> <nil>
}

func ExampleVerdictOf() {
	err := errors.New("no such user")
	fmt.Println(worker.VerdictOf(worker.Fail("NO_USER", err)).Reason)
	fmt.Println(worker.VerdictOf(fmt.Errorf("mail: %w", worker.Fatal(err))).Fatal)
	fmt.Println(worker.VerdictOf(worker.ErrSuspended).Suspended)
	fmt.Println(worker.VerdictOf(err) == worker.VerdictOf(nil))
	// Output:
	// NO_USER
	// true
	// true
	// true
}

func ExampleSnooze() {
	v := worker.VerdictOf(worker.Snooze(time.Minute))
	fmt.Println(v.Snooze, v.Retry, v.After)
	// Output:
	// true false 1m0s
}

func ExampleRetryPolicy() {
	policy := worker.RetryPolicy{On: []error{io.EOF}, Backoff: time.Second}
	handler := policy.Wrap(func(context.Context, worker.Task) ([]byte, error) { return nil, io.EOF })
	for n := 1; n <= 3; n++ {
		_, err := handler(context.Background(), worker.Task{CountedAttempt: n})
		fmt.Println(worker.VerdictOf(err).After)
	}
	// Output:
	// 1s
	// 2s
	// 4s
}

// This middleware reports failures, but neither snoozes nor waits.
func ExampleHandlers_With() {
	report := func(next worker.Handler) worker.Handler {
		return func(ctx context.Context, t worker.Task) ([]byte, error) {
			result, err := next(ctx, t)
			if v := worker.VerdictOf(err); err != nil && !v.Snooze && !v.Suspended {
				fmt.Println(t.Function, "has failed:", err)
			}
			return result, err
		}
	}
	handlers := worker.Handlers{
		"poll": func(context.Context, worker.Task) ([]byte, error) { return nil, worker.Snooze(time.Minute) },
		"read": func(context.Context, worker.Task) ([]byte, error) { return nil, io.EOF },
	}.With(report)
	for function, handler := range handlers {
		_, _ = handler(context.Background(), worker.Task{Function: function})
	}
	// Output:
	// read has failed: EOF
}

// A function without an argument needs no payload.
func ExampleJSON() {
	ping := worker.JSON(func(context.Context, worker.Task, struct{}) (string, error) { return "pong", nil })
	result, err := ping(context.Background(), worker.Task{})
	fmt.Println(string(result), err)
	// Output:
	// "pong" <nil>
}

// The handler runs again after its sleep, and the step does not.
func ExampleDo() {
	ship := func(context.Context) error {
		fmt.Println("shipped")
		return nil
	}
	handler := func(ctx context.Context, t worker.Task) ([]byte, error) {
		fmt.Println("pass", t.Attempt)
		if err := worker.Do(ctx, "ship", ship); err != nil {
			return nil, err
		}
		return nil, worker.Sleep(ctx, "delivery", 72*time.Hour)
	}
	var run workertest.Run
	_, err := run.Call(context.Background(), handler)
	fmt.Println(err)
	// Output:
	// pass 1
	// shipped
	// pass 2
	// <nil>
}

func ExampleDoWith() {
	handler := func(ctx context.Context, t worker.Task) ([]byte, error) {
		return nil, worker.DoWith(ctx, "charge", worker.StepOptions{Attempts: 2}, func(context.Context) error {
			fmt.Println("try")
			return io.EOF
		})
	}
	var run workertest.Run
	_, err := run.Call(context.Background(), handler)
	fmt.Println(err)
	// Output:
	// try
	// try
	// EOF
}

// The second attempt continues at the cursor of the first.
func ExampleCheckpoint() {
	handler := func(ctx context.Context, t worker.Task) ([]byte, error) {
		page, err := worker.Saved[int](ctx, "page")
		if err != nil {
			return nil, err
		}
		fmt.Println("page", page)
		if err := worker.Checkpoint(ctx, "page", page+1); err != nil {
			return nil, err
		}
		return nil, worker.Snooze(time.Minute)
	}
	var run workertest.Run
	for range 2 {
		_, _ = run.Call(context.Background(), handler)
	}
	// Output:
	// page 0
	// page 1
}
