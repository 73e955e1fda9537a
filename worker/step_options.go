package worker

import (
	"cmp"
	"context"
	"time"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// ErrStepTimeout is found by errors.Is in the error of a step whose last try has reached StepOptions.Timeout. So is
// context.DeadlineExceeded. If the handler returns that error, the attempt fails with STEP_TIMEOUT.
var ErrStepTimeout = failure.ErrStepTimeout

// StepOptions give a step its own tries and timeout. The zero value means one try without a limit.
type StepOptions struct {
	// Attempts is how often the function is tried before the handler gets its error, at most 100. 0: 1. The tries are
	// counted across passes and workers, and use up none of the task's attempts.
	Attempts int
	// Backoff is the pause after the first try. It doubles with each further one, up to MaxBackoff. 0: a second.
	// A pause above a second is a Sleep, so the task holds no slot, and StepWith returns ErrSuspended.
	Backoff time.Duration
	// MaxBackoff is the longest pause. 0: an hour, or Backoff if that is longer.
	MaxBackoff time.Duration
	// Timeout ends the context of each try. It can't stop a function that ignores its context, and a value that comes
	// late is saved all the same. 0: no limit but that of the attempt.
	Timeout time.Duration
	// An error is tried again if it matches one of RetryOn, as in errors.Is, or if RetryIf returns true. With neither,
	// every error is. A timeout always is, and so is an error from Retry, whose time replaces the pause. An error from
	// Fail, Fatal or Snooze never is, nor is a panic.
	RetryOn []error
	RetryIf func(error) bool
	// RepeatFailure lets each retry of the task call the step again after a failure, also after a Snooze, and also if
	// the failure was recorded without this option. Set it if nothing else does the step's work, as in a loop that
	// collects errors. false: once the handler has begun something after the failure, only an operator repeats the
	// step; see client.RetryOptions.
	RepeatFailure bool
	// Decision exempts the step from Options.RepeatFailures, as a saga or a fallback needs. The step is then repeated
	// only by an operator, once the handler has gone on after its failure.
	Decision bool
}

// StepWith is Step with options. Invalid ones are a *StepError with the reason INVALID_STEP.
//
//	options := worker.StepOptions{Attempts: 5, Backoff: 2 * time.Second, Timeout: 30 * time.Second}
//	receipt, err := worker.StepWith(ctx, "charge", options, charge)
//
// The handler gets only the error of the last try. If it returns that, a retry of the task has all tries again.
func StepWith[T any](ctx context.Context, name string, o StepOptions, f func(context.Context) (T, error)) (T, error) {
	return step(ctx, name, o, func(ctx context.Context) (T, error) { return traceStep(ctx, name, f) })
}

// step is StepWith without a span.
func step[T any](ctx context.Context, name string, o StepOptions, f func(context.Context) (T, error)) (T, error) {
	var zero T
	run, err := runOf(ctx, name)
	if err != nil {
		return zero, err
	}
	var decoded *T // of a value that is new
	var unsavable error
	saved, err := run.Step(ctx, name, steps.Options(o), func(ctx context.Context) (encoded []byte, _ error) {
		unsavable = steps.CheckSavable[T](ctx, run, name) // here, so that a saved value still replays
		if unsavable != nil {
			return nil, unsavable
		}
		value, err := f(ctx)
		if err != nil {
			return nil, err
		}
		encoded, decoded, err = steps.Encode(run, name, value)
		return encoded, err
	})
	if err != nil {
		return zero, cmp.Or(unsavable, err)
	}
	if decoded != nil {
		return *decoded, nil
	}
	return steps.Read[T](ctx, run, name, saved)
}
