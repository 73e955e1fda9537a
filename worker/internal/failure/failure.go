// Package failure converts the error of a handler into the failure of its task.
package failure

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/text/clip"
)

// Longer texts of a failure are cut.
const (
	MaxReasonLen  = 128
	MaxMessageLen = 8 << 10
)

// Error is an error of a handler together with its consequences.
type Error struct {
	Err     error
	Reason  string
	Retry   Choice
	After   time.Duration
	Abandon bool
	// Status is the encoded google.rpc.Status of a gRPC method.
	Status []byte
	// Stack, if not nil, replaces the chain of causes and Callers.
	Stack   *string
	Callers []uintptr
	// Type, if not nil, replaces the result of TypeOf.
	Type *string
	// Snooze gives the task back for the time in After.
	Snooze bool
	// ByPolicy means that a RetryPolicy has added this wrapper, and not the handler.
	ByPolicy bool
	// RetryByDefault applies if no wrapper, inside or outside of this one, has chosen a consequence.
	RetryByDefault Choice
	// Unreadable means that the handler can't read what its run has saved. A rollback helps, so every policy
	// retries this one despite its Reason.
	Unreadable bool
	// Rollback, if not empty, says for the log how today's code does not fit what the run has saved. Every policy
	// retries this one too. Unlike with Unreadable, the handler may catch the error, or give it a reason of its own.
	Rollback string
	// Misfit, if not empty, says why the payload can't be decoded, without quoting it.
	Misfit string
}

// Choice is whether a handler asks for another attempt.
type Choice uint8

// The choices.
const (
	Unset Choice = iota
	Yes
	No
)

func (e *Error) Error() string { return e.Err.Error() }
func (e *Error) Unwrap() error { return e.Err }

// Wrap returns err with the consequences in e; nil if err is nil.
func Wrap(err error, e Error) error {
	if err == nil {
		return nil
	}
	e.Err, e.Callers = err, Callers()
	return &e
}

// Combine merges the wrappers around err; the outermost has priority.
func Combine(err error) Error {
	sum := Error{Err: err}
	for {
		e, ok := errors.AsType[*Error](err)
		if !ok {
			sum.applyDefault()
			return sum
		}
		sum.RetryByDefault = cmp.Or(sum.RetryByDefault, e.RetryByDefault)
		sum.Unreadable = sum.Unreadable || e.Unreadable
		if sum.Reason == "" {
			sum.Rollback = e.Rollback
		}
		sum.Misfit = cmp.Or(sum.Misfit, e.Misfit)
		if sum.Retry == Unset {
			sum.Retry, sum.After, sum.Snooze = e.Retry, e.After, e.Snooze
		}
		if sum.Status == nil {
			sum.Status = e.Status
		}
		sum.Reason, sum.Stack, sum.Abandon = cmp.Or(sum.Reason, e.Reason), cmp.Or(sum.Stack, e.Stack), sum.Abandon || e.Abandon
		sum.Type, err = cmp.Or(sum.Type, e.Type), e.Err
	}
}

func (e *Error) applyDefault() {
	mayPass := e.Retry == Unset && (e.Reason == string(reason.StepTimeout) || e.NeedsRollback())
	if e.RetryByDefault == Yes && (e.Unexpected() || mayPass) {
		e.Retry = Yes
	}
}

// NeedsRollback reports whether the code that has saved the run's state would not have failed.
func (e *Error) NeedsRollback() bool { return e.Unreadable || e.Rollback != "" }

// ChosenAround reports whether the handler has wrapped inner with a reason or a decision about a retry, to get err.
func ChosenAround(err, inner error) bool {
	ofInner, _ := errors.AsType[*Error](inner)
	for {
		e, ok := errors.AsType[*Error](err)
		if !ok || e == ofInner {
			return false
		}
		if e.isOfHandler() {
			return true
		}
		err = e.Err
	}
}

func (e *Error) isOfHandler() bool { return !e.ByPolicy && (e.Reason != "" || e.Retry != Unset) }

// Unexpected reports whether the handler has chosen no consequence for the error.
func (e *Error) Unexpected() bool { return e.Reason == "" && e.Retry == Unset && !e.Abandon }

// Failure converts a result of Combine for the wire.
func (e *Error) Failure() *pb.Failure {
	f := New(e.Reason, e.Err.Error())
	if e.Snooze {
		f.Reason = string(reason.Cancelled)
	} else {
		f.Status, f.Stack, f.ErrorType = e.Status, e.Trace(), e.errorType()
	}
	if e.Retry == Yes {
		f.Retry = true
		// Rounded up: 0 would mean the balancer's own backoff.
		f.RetryAfterMs = e.After.Milliseconds()
		if e.After%time.Millisecond > 0 {
			f.RetryAfterMs++
		}
	}
	return f
}

// Trace returns the stack for the failure of a result of Combine. A status is a method's answer,
// and has none.
func (e *Error) Trace() string {
	switch {
	case e.Stack != nil:
		return bounded(*e.Stack)
	case e.Status != nil:
		return ""
	}
	return Stack(e.Err)
}

// New makes the texts valid UTF-8: an invalid string would make the whole frame impossible to
// encode.
func New(why, message string) *pb.Failure {
	why = clip.Head(strings.ToValidUTF8(why, "?"), MaxReasonLen)
	return &pb.Failure{Reason: cmp.Or(why, string(reason.HandlerError)), Message: clip.Valid(message, MaxMessageLen)}
}
