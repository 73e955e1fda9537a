package steps

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/standin"
)

// Error is worker.StepError.
type Error struct{ Name, Reason, Message string }

func (e *Error) Error() string { return fmt.Sprintf("%.128q: %s: %s", e.Name, e.Reason, e.Message) }

// OnlySuspends reports whether err has ErrSuspended and no other cause. A failure beside it may end the attempt.
func OnlySuspends(err error) bool {
	if !errors.Is(err, ErrSuspended) {
		return false
	}
	return !slices.ContainsFunc(standin.Causes(err), func(cause error) bool { return !OnlySuspends(cause) })
}

// Misuse returns an error that fails the task without a retry.
func Misuse(name string, why reason.Reason, message string) error {
	return Refusal(name, &pb.Error{Reason: string(why), Message: message})
}

// Refusal returns the error of a call that the balancer has refused.
func Refusal(name string, e *pb.Error) error {
	f := failure.Error{Reason: e.GetReason(), Retry: failure.No, Type: new("*worker.StepError")}
	if ms := e.GetRetryAfterMs(); ms > 0 {
		f.Retry, f.After = failure.Yes, time.Duration(ms)*time.Millisecond
	}
	return failure.Wrap(&Error{name, e.GetReason(), e.GetMessage()}, f)
}
