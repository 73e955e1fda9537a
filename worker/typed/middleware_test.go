package typed_test

import (
	"context"
	"fmt"
	"io"
	"os"
	"testing"

	"reparto/worker"
	"reparto/worker/typed"
)

func TestJob_MiddlewareFails_IsRetriedLikeTheHandler(t *testing.T) {
	fails := func(err error) func(worker.Handler) worker.Handler {
		return func(worker.Handler) worker.Handler {
			return func(context.Context, worker.Task) ([]byte, error) { return nil, err }
		}
	}
	job := typed.DefineJob[int]("f").Handlers(func(context.Context, worker.Task, int) error { return nil })
	policy := worker.RetryPolicy{On: []error{os.ErrClosed}}
	for name, c := range map[string]struct {
		handlers worker.Handlers
		retried  bool
	}{
		"a plain error":     {job.With(fails(io.EOF)), true},
		"a later With":      {worker.Merge(job.With(fails(nil))).With(fails(io.EOF)), true},
		"outside a policy":  {worker.Handlers{"f": policy.Wrap(job["f"])}.With(fails(io.EOF)), true},
		"a policy excludes": {job.With(policy.Wrap, fails(io.EOF)), false},
		"Fatal":             {job.With(fails(worker.Fatal(io.EOF))), false},
		"Fail":              {job.With(fails(worker.Fail("DENIED", io.EOF))), false},
		"no job":            {worker.Handlers{"f": fails(nil)(nil)}.With(fails(io.EOF)), false},
	} {
		_, err := c.handlers["f"](t.Context(), worker.Task{})
		if got := worker.VerdictOf(err); err == nil || got.Retry != c.retried {
			t.Errorf("%s: got %+v for %v", name, got, err)
		}
	}
}

func TestJob_MiddlewareReplacesAFinalError_IsRetriedUnlessItKeepsFatal(t *testing.T) {
	job := typed.DefineJob[bool]("f").Handlers(func(_ context.Context, _ worker.Task, panics bool) error {
		if panics {
			panic(io.EOF)
		}
		return worker.Fatal(io.EOF)
	})
	quotes := func(cause any) error { return fmt.Errorf("job: %v", cause) }
	for name, c := range map[string]struct {
		panics  bool
		replace func(cause any) error
		retried bool
	}{
		"a panic as a plain error": {true, quotes, true},
		"a panic as Fatal":         {true, func(cause any) error { return worker.Fatal(quotes(cause)) }, false},
		"Fatal with %v":            {false, quotes, true},
		"Fatal with %w":            {false, func(cause any) error { return fmt.Errorf("job: %w", cause.(error)) }, false},
	} {
		handlers := job.With(func(next worker.Handler) worker.Handler {
			return func(ctx context.Context, task worker.Task) (_ []byte, err error) {
				defer func() {
					if value := recover(); value != nil {
						err = c.replace(value)
					}
				}()
				_, err = next(ctx, task)
				return nil, c.replace(err)
			}
		})
		_, err := handlers["f"](t.Context(), worker.Task{Payload: fmt.Append(nil, c.panics)})
		if got := worker.VerdictOf(err); err == nil || got.Retry != c.retried {
			t.Errorf("%s: got %+v for %v", name, got, err)
		}
	}
}
