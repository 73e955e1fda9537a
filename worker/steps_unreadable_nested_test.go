package worker_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"reparto/client"
	"reparto/worker"
)

// nesting is a number of steps inside each other, each of which returns a fallback if the call inside it fails.
type nesting struct {
	depth        int
	outerContext bool // each step passes on the handler's context instead of its own
}

// run calls innermost inside the steps, and returns "real" or "fallback".
func (n nesting) run(ctx context.Context, name string, innermost func(context.Context) error) (string, error) {
	if n.depth == 0 {
		return "real", innermost(ctx)
	}
	return worker.Step(ctx, fmt.Sprint(name, "/", n.depth), func(inner context.Context) (string, error) {
		if n.outerContext {
			inner = ctx
		}
		value, err := nesting{n.depth - 1, n.outerContext}.run(inner, name, innermost)
		if err != nil {
			return "fallback", nil
		}
		return value, nil
	})
}

// inBranches returns a handler with a concurrent nesting for each call. All steps begin before the first call, and the
// calls are made in order. The handler fails if a branch returns a fallback.
func (n nesting) inBranches(calls []func(context.Context) error) worker.Handlers {
	return runs(func(ctx context.Context) error {
		values := make([]string, len(calls))
		var branches sync.WaitGroup
		for i, call := range calls {
			branches.Go(func() {
				values[i], _ = n.run(ctx, fmt.Sprint("branch", i), func(ctx context.Context) error {
					time.Sleep(time.Duration(i+1) * time.Second)
					return call(ctx)
				})
			})
		}
		branches.Wait()
		for _, value := range values {
			if value != "real" {
				return worker.Fatal(fmt.Errorf("the branches have returned %q", values))
			}
		}
		return nil
	}).With(worker.RetryByDefault)
}

// readsAs returns lists of calls that read the values of payAndNap as a T.
func readsAs[T any]() map[string][]func(context.Context) error {
	step := func(ctx context.Context) error { return save(ctx, "pay", *new(T)) }
	checkpoint := func(ctx context.Context) error { return errorOf(worker.Saved[T](ctx, "cursor")) }
	newStep := func(ctx context.Context) error { return save(ctx, "ship", 1) }
	return map[string][]func(context.Context) error{
		"step":                  {step},
		"checkpoint":            {checkpoint},
		"three reads":           {step, checkpoint, checkpoint},
		"new step after a read": {step, newStep},
	}
}

func TestStep_UnreadableValueInNestedSteps_NoStepSavesItsFallback(t *testing.T) {
	for _, n := range []nesting{{depth: 2}, {depth: 3}, {depth: 5}, {depth: 3, outerContext: true}} {
		for name, misreads := range readsAs[time.Time]() {
			t.Run(fmt.Sprintf("%s/%+v", name, n), func(t *testing.T) {
				atSite(t, func(at *site) {
					s := &shop{}
					s.deployDuringNap(at, n.inBranches(misreads)).stop()
					info, err := at.Get(at.Context(), "run", client.WithSteps())
					if err != nil || info.FailedAttempts != 1 || len(info.Steps) != 3 {
						at.Errorf("got %+v, %v; want one failed attempt that has saved nothing", info, err)
					}
					s.serve(at, n.inBranches(readsAs[string]()[name]))
					at.wantResult("ok")
				})
			})
		}
	}
}
