package worker

import (
	"fmt"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/remedy"
	"reparto/worker/internal/failure"
)

// Reasons of failures that the SDK itself reports.
const (
	reasonPanic           = string(reason.Panic)
	reasonUnknownFunction = string(reason.UnknownFunction)
	reasonResultTooLarge  = string(reason.ResultTooLarge)
	reasonCancelled       = string(reason.Cancelled)
	reasonAttemptTimeout  = string(reason.AttemptTimeout)
)

// Retry wraps err to ask for another attempt at the task: after the given time or, if
// that is 0 or less, after the balancer's own backoff. The client sets the maximum number
// of attempts. Without Retry or a RetryPolicy, an error fails the task at once.
//
// Retry(nil, …) is nil, so the task succeeds. To wait without using an attempt, return Snooze.
func Retry(err error, after time.Duration) error {
	return failure.Wrap(err, failure.Error{Retry: failure.Yes, After: max(after, 0)})
}

// Fatal wraps err to fail the task at once, even if err contains a Retry. Fatal(nil) is
// nil.
func Fatal(err error) error { return failure.Wrap(err, failure.Error{Retry: failure.No}) }

// Fail wraps err to set the reason of the failure, which is HANDLER_ERROR otherwise. By
// convention a reason is in CAPITALS; it has at most 128 bytes. If reasons are nested,
// the outermost applies. Fail(reason, nil) is nil.
func Fail(reason string, err error) error { return failure.Wrap(err, failure.Error{Reason: reason}) }

// Abandon wraps err to stop the whole worker, because the program or device that runs its
// tasks has gone. The worker sends no more answers and closes its side of the stream, so
// the balancer reassigns all its tasks at once, without waiting for a reconnect. The
// contexts of all handlers are cancelled, and Run returns err when they have returned.
// Abandon(nil) is nil.
//
// Use it in handlers that pass tasks on to something that may vanish. If only the task
// failed, return a plain error.
func Abandon(err error) error { return failure.Wrap(err, failure.Error{Abandon: true}) }

// WithStack wraps err to set the stack of the failure, for example to that of another process. By
// default it has the chain of err's causes, and where Retry, Fatal or Fail first wrapped one. The
// middle of a stack above 8 KiB is cut. WithStack(nil, …) is nil.
func WithStack(err error, stack string) error { return failure.Wrap(err, failure.Error{Stack: &stack}) }

// WithErrorType wraps err to set the type of the failure, by which operators group and select failed
// tasks. By default it is the Go type of the outermost error that is not from errors.New, errors.Join
// or fmt.Errorf. It has at most 128 bytes. WithErrorType(nil, …) is nil.
func WithErrorType(err error, name string) error {
	return failure.Wrap(err, failure.Error{Type: &name})
}

func resultTooLarge(size, limit int) *pb.Failure {
	return failure.New(reasonResultTooLarge, errResultSize(int64(size), int64(limit)).Error())
}

func errResultSize(size, limit int64) error {
	return fmt.Errorf("the result has %d bytes; at most %d are allowed: return less, or %s",
		size, limit, remedy.Fit(remedy.RaiseMaxPayload))
}
