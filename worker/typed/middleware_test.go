package typed_test

import (
	"context"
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
