package worker

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// Reasons of failures that the SDK itself reports.
const (
	reasonHandlerError    = string(reason.HandlerError)
	reasonPanic           = string(reason.Panic)
	reasonUnknownFunction = string(reason.UnknownFunction)
	reasonResultTooLarge  = string(reason.ResultTooLarge)
	reasonCancelled       = string(reason.Cancelled)
	reasonAttemptTimeout  = string(reason.AttemptTimeout)
)

// Longer texts of a failure are cut.
const (
	maxReasonLen  = 128
	maxMessageLen = 8 << 10
)

// Retry wraps err to ask for another attempt at the task: after the given time or, if
// that is 0 or less, after the balancer's own backoff. The client sets the maximum number
// of attempts. Without Retry, an error fails the task at once. Retry(nil, …) is nil.
func Retry(err error, after time.Duration) error {
	return wrap(err, handlerError{retry: yes, after: max(after, 0)})
}

// Fatal wraps err to fail the task at once, even if err contains a Retry. Fatal(nil) is
// nil.
func Fatal(err error) error { return wrap(err, handlerError{retry: no}) }

// Fail wraps err to set the reason of the failure, which is HANDLER_ERROR otherwise. By
// convention a reason is in CAPITALS; it has at most 128 bytes. If reasons are nested,
// the outermost applies. Fail(reason, nil) is nil.
func Fail(reason string, err error) error { return wrap(err, handlerError{reason: reason}) }

// Abandon wraps err to stop the whole worker, because the program or device that runs its
// tasks has gone. The worker sends no more answers and closes its side of the stream, so
// the balancer reassigns all its tasks at once, without waiting for a reconnect. The
// contexts of all handlers are cancelled, and Run returns err when they have returned.
// Abandon(nil) is nil.
//
// Use it in handlers that pass tasks on to something that may vanish. If only the task
// failed, return a plain error.
func Abandon(err error) error { return wrap(err, handlerError{abandon: true}) }

// handlerError is an error of a handler together with its consequences.
type handlerError struct {
	err     error
	reason  string
	retry   choice
	after   time.Duration
	abandon bool
}

type choice uint8

const (
	unset choice = iota
	yes
	no
)

func (v *handlerError) Error() string { return v.err.Error() }
func (v *handlerError) Unwrap() error { return v.err }

func wrap(err error, v handlerError) error {
	if err == nil {
		return nil
	}
	v.err = err
	return &v
}

// combine merges the wrappers around err; the outermost has priority.
func combine(err error) handlerError {
	sum := handlerError{err: err}
	for {
		v, ok := errors.AsType[*handlerError](err)
		if !ok {
			return sum
		}
		if sum.reason == "" {
			sum.reason = v.reason
		}
		if sum.retry == unset {
			sum.retry, sum.after = v.retry, v.after
		}
		sum.abandon = sum.abandon || v.abandon
		err = v.err
	}
}

// failure converts the error into a failure for the wire.
func (v *handlerError) failure() *pb.Failure {
	f := newFailure(v.reason, v.err.Error())
	if s, ok := errors.AsType[*statusError](v.err); ok {
		f.Status = s.encoded
	}
	if v.retry == yes {
		f.Retry = true
		// Rounded up: 0 would mean the balancer's own backoff.
		f.RetryAfterMs = v.after.Milliseconds()
		if v.after%time.Millisecond > 0 {
			f.RetryAfterMs++
		}
	}
	return f
}

// newFailure makes the texts valid UTF-8: an invalid string would make the whole frame
// impossible to encode.
func newFailure(reason, message string) *pb.Failure {
	reason = cut(strings.ToValidUTF8(reason, "?"), maxReasonLen)
	if reason == "" {
		reason = reasonHandlerError
	}
	return &pb.Failure{Reason: reason, Message: cut(strings.ToValidUTF8(message, "\uFFFD"), maxMessageLen)}
}

func resultTooLarge(size, limit int) *pb.Failure {
	return newFailure(reasonResultTooLarge, fmt.Sprintf("the result has %d bytes; at most %d are allowed", size, limit))
}
