package worker

import (
	"context"
	"time"

	"reparto/worker/internal/steps"
)

// ErrSuspended is the error of a wait that is not over. Return it from the handler: the task then
// holds no slot, and after the wait its handler runs again from the top.
//
// From then on, all calls that save or wait return it, and the task is suspended whatever the handler
// returns. Steps that run in other goroutines finish first. A suspension is no failure, and reaches
// neither the log nor Options.OnError. Middleware can recognize it with errors.Is.
var ErrSuspended = steps.ErrSuspended

// StepError says why Step, Start or a related call was refused. Its fields are the call's Name, a
// Reason such as STEP_NAME_REUSED, and a Message. If the handler returns the error, the attempt fails
// with that reason. It is retried only if time can help, as with QUEUE_FULL.
type StepError = steps.Error

// Step calls f, saves its value under name, and returns when that is on disk. Whenever the handler
// runs again, Step returns the saved value and does not call f. The task must be an enqueued one.
//
//	price, err := worker.Step(ctx, "price", func(ctx context.Context) (int, error) { return quote(ctx, order) })
//
// The value is saved as JSON, and Step returns what that decodes to, also the first time. An error of
// f is returned and not saved, so the name stays free. f runs again if the worker dies before saving.
//
// A name has 1 to 128 bytes. A handler uses it once, for a step, a sleep or a child; the order of
// these calls may change between its runs. They may be concurrent. Calls inside f must use its context.
func Step[T any](ctx context.Context, name string, f func(context.Context) (T, error)) (zero T, _ error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return zero, err
	}
	saved, err := run.Step(ctx, name, func(ctx context.Context) ([]byte, error) {
		value, err := f(ctx)
		if err != nil {
			return nil, err
		}
		return steps.Encode(name, &value)
	})
	if err != nil {
		return zero, err
	}
	return steps.Decode[T](name, saved)
}

// Checkpoint saves a value, such as a cursor, as JSON. It replaces the earlier one of that name, and
// returns when it is on disk. Saved reads it.
func Checkpoint[T any](ctx context.Context, name string, value T) error {
	run, err := runOf(ctx, name)
	if err != nil {
		return err
	}
	encoded, err := steps.Encode(name, &value)
	if err != nil {
		return err
	}
	return run.Checkpoint(ctx, name, encoded)
}

// Saved returns the last value of a checkpoint, or the zero value if there is none. To tell these
// apart, make T a pointer. It does not block.
func Saved[T any](ctx context.Context, name string) (zero T, _ error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return zero, err
	}
	if saved, ok := run.Saved(name); ok {
		return steps.Decode[T](name, saved)
	}
	return zero, nil
}

// Sleep returns ErrSuspended until d has passed since the task first called it with this name. The
// task's time to live includes the sleep.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	run, err := runOf(ctx, name)
	if err != nil {
		return err
	}
	return run.Sleep(ctx, name, d)
}
