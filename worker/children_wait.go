package worker

import (
	"context"
	"fmt"
	"slices"

	"reparto/gen/reason"
	"reparto/worker/internal/steps"
)

// Started is a child with a result of type T: a Child or a typed.Child.
type Started[T any] interface {
	Result(context.Context) (T, error)
	child() Child
}

func (c Child) child() Child { return c }

// WaitAll returns ErrSuspended until all the children have ended, and then their results, in order. If
// some have none, it returns the error of the first; Result has the outcome of each.
func WaitAll[C Started[T], T any](ctx context.Context, children ...C) ([]T, error) {
	if len(children) == 0 {
		return []T{}, nil
	}
	_, err := await(ctx, children...)
	ctx = awaited(ctx)
	results := make([]T, len(children))
	for i := 0; err == nil && i < len(children); i++ {
		results[i], err = children[i].Result(ctx)
	}
	if err != nil {
		return nil, err
	}
	return results, nil
}

// WaitAny returns ErrSuspended until one of the children has ended in any state, and then that child;
// of several, the first to end. It saves the choice as the step name, so every run gets the same.
// The other children continue.
func WaitAny[C Started[T], T any](ctx context.Context, name string, children ...C) (none C, _ error) {
	if len(children) == 0 {
		return none, steps.Misuse(name, reason.InvalidStep, "WaitAny needs at least one child")
	}
	run, err := runOf(ctx, name)
	if err != nil {
		return none, err
	}
	timeout := run.Timeout(ctx, name)
	winner, err := step(ctx, name, StepOptions{}, func(ctx context.Context) (string, error) {
		names, err := namesOf(run, children)
		if err != nil {
			return "", err
		}
		if err := run.Wait(ctx, names, true, timeout); err != nil {
			return "", err
		}
		if first := run.First(names); first != nil {
			return first.GetName(), nil
		}
		return "", fmt.Errorf("%q: the balancer ended the wait without an outcome", name)
	})
	if err != nil {
		return none, err
	}
	if i := slices.IndexFunc(children, func(c C) bool { return c.child().Name == winner }); i >= 0 {
		return children[i], nil
	}
	return none, run.Unreadable(ctx, name, fmt.Sprintf(
		"the saved winner %.128q is not among the children", winner))
}

// await waits for all of one or more children.
func await[C interface{ child() Child }](ctx context.Context, children ...C) (*steps.Run, error) {
	run, err := runOf(ctx, children[0].child().Name)
	if err != nil {
		return nil, err
	}
	names, err := namesOf(run, children)
	if err != nil || ctx.Value(awaitedKey{}) != nil {
		return run, err
	}
	return run, run.Wait(ctx, names, false, run.Timeout(ctx, slices.Min(names)))
}

// namesOf returns the names of children, or an error if one is not the task's own.
func namesOf[C interface{ child() Child }](run *steps.Run, children []C) ([]string, error) {
	names := make([]string, len(children))
	for i, c := range children {
		names[i] = c.child().Name
		if own := run.Child(names[i]); own == nil || own.GetTaskId() != c.child().ID {
			return nil, steps.Misuse(names[i], reason.InvalidStep, "the task has no such child: wait for one that Start has returned")
		}
	}
	return names, nil
}

type awaitedKey struct{}

// awaited returns the context for reading the results of a wait that is over, which is no further call.
func awaited(ctx context.Context) context.Context { return context.WithValue(ctx, awaitedKey{}, true) }
