package steps

import (
	"fmt"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
)

// Error is worker.StepError.
type Error struct{ Name, Reason, Message string }

func (e *Error) Error() string { return fmt.Sprintf("%.128q: %s: %s", e.Name, e.Reason, e.Message) }

// Misuse returns an error that fails the task without a retry.
func Misuse(name string, why reason.Reason, message string) error {
	return refusal(name, &pb.Error{Reason: string(why), Message: message})
}

func refusal(name string, e *pb.Error) error {
	f := failure.Error{Reason: e.GetReason(), Retry: failure.No, Type: new("*worker.StepError")}
	if ms := e.GetRetryAfterMs(); ms > 0 {
		f.Retry, f.After = failure.Yes, time.Duration(ms)*time.Millisecond
	}
	return failure.Wrap(&Error{name, e.GetReason(), e.GetMessage()}, f)
}
