package worker

import (
	"context"
	"time"

	"reparto/worker/internal/steps"
)

// ErrSuspended is the error of a wait that is not over. Return it from the handler: the task then
// holds no slot, and after the wait its handler runs again from the top.
//
// A wait blocks while steps run in other goroutines, so this error cancels no step of an errgroup. Once
// a wait has returned it, all calls that save or wait do, and the task is suspended whatever the handler
// returns, except for the error of a call that has failed beside the wait. A suspension is no failure,
// and reaches neither the log nor Options.OnError. Middleware can recognize it with errors.Is.
var ErrSuspended = steps.ErrSuspended

// StepError says why Step, Start or a related call was refused. Its fields are the call's Name, a
// Reason such as STEP_NAME_REUSED, and a Message. If the handler returns the error, the attempt fails
// with that reason. It is retried if time can help, as with QUEUE_FULL. A job or a RetryPolicy also
// retries it if a rollback can help, because a deploy has changed the kind of a call or the type of
// a child's result.
type StepError = steps.Error

// Step calls f, saves its value under name, and returns when that is on disk. Whenever the handler
// runs again, Step returns the saved value and does not call f. The task must be an enqueued one.
//
//	price, err := worker.Step(ctx, "price", func(ctx context.Context) (int, error) { return quote(ctx, order) })
//
// The value is saved as JSON. f runs again if the worker dies before saving.
//
// If a T can hold a struct with only unexported fields, f is not called, and the attempt fails as described next.
//
// If the saved value is no T, as after a deploy, the attempt fails with STEP_VALUE_INVALID whatever the handler
// returns, and its later calls return ErrSuspended. A job is retried, so a rollback lets it finish.
//
// An error of f is returned, and the name stays free. If the handler goes on to begin something, later passes and
// retries get that error again; see StepOptions.RepeatFailure. Otherwise a retry calls f again. In another process the
// error is a copy, which satisfies errors.Is and errors.As, but not == or a type switch; see Options.Errors. A panic
// is treated like an error. docs/guides/workflows.md has the rules.
//
// A name has 1 to 128 bytes. A handler uses it once, for a step, a sleep, a receive or a child; the
// order of these calls may change between its runs. They may be concurrent. Calls inside f must use its
// context. StepWith also gives a step tries and a timeout.
//
// # Values of steps
//
// A step returns what its JSON decodes to, also the first time. So use exported fields and concrete types. The worker
// warns once of a value that changes: an unexported field, an int inside an any, a time that loses its named zone. A
// number inside an any comes back as a float64; if that would change its digits, as an int64, a uint64 or a
// json.Number.
//
// A deploy may add fields to a saved struct or remove some. Doing both looks like a renamed field, so the value is
// unreadable, and the attempt fails with STEP_VALUE_INVALID. To rename a field, keep its name in the json tag.
//
// # Goroutines
//
// Steps, children and waits may run in an errgroup or any other goroutines, also inside a step. Give each operation the
// context of the function that makes it. If a step hands a wait to a goroutine that it has not started, and without its
// context, the task keeps its slot during that wait.
//
//   - A wait blocks while steps run, and only then returns ErrSuspended.
//   - If the handler returns the error of an operation together with ErrSuspended, as errors.Join may, the failure
//     counts.
//   - When one branch of an errgroup fails, the group cancels the context of the others. That could cut off a step
//     between its effect and its save. So if a step or a wait has failed, the other running steps see that cancellation
//     only 10 s later. Any other cancellation, and a deadline, reaches them at once.
//   - Waits return in the order in which they have ended, and later passes get all outcomes in the same order. Yet if
//     two goroutines finish within about a millisecond, the scheduler decides which one a select sees first. To choose
//     among children use WaitAny, and among signals ReceiveAny.
//   - A deferred operation that runs because of a suspension gets ErrSuspended, and does its work when the handler
//     really ends.
func Step[T any](ctx context.Context, name string, f func(context.Context) (T, error)) (T, error) {
	return StepWith(ctx, name, StepOptions{}, f)
}

// Checkpoint saves a value, such as a cursor, as JSON. It replaces the earlier one of that name, and
// returns when it is on disk. Saved reads it. While the handler replays saved calls, a checkpoint that
// it has not read is held back, so that a status never goes backwards.
func Checkpoint[T any](ctx context.Context, name string, value T) error {
	run, err := runOf(ctx, name)
	if err != nil {
		return err
	}
	if err := steps.CheckSavable[T](ctx, run, name); err != nil {
		return err
	}
	encoded, _, err := steps.Encode(run, name, value)
	if err != nil {
		return err
	}
	return run.Checkpoint(ctx, name, encoded)
}

// Saved returns the last value of a checkpoint, or the zero value if there is none. To tell these
// apart, make T a pointer. It does not block. A value that is no T ends the attempt, as in Step.
func Saved[T any](ctx context.Context, name string) (zero T, _ error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return zero, err
	}
	if saved, ok := run.Saved(name); ok {
		return steps.Read[T](ctx, run, name, saved)
	}
	return zero, steps.CheckSavable[T](ctx, run, name) // before the work that the checkpoint would record
}

// Sleep returns nil once d has passed since the task first called it with this name, and until then
// ErrSuspended. The sleep extends a default time to live, but not one that the task's sender has set.
func Sleep(ctx context.Context, name string, d time.Duration) error {
	run, err := runOf(ctx, name)
	if err != nil {
		return err
	}
	return run.Sleep(ctx, name, d)
}
