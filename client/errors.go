package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/remedy"
	"reparto/internal/wire/stopped"
)

// TaskError is the error of a task that failed: a worker reported the failure, or the
// balancer stopped retrying.
type TaskError struct {
	TaskID string
	// Reason is a code such as HANDLER_ERROR, PANIC or WORKER_LOST, or one that the
	// worker chose.
	Reason  string
	Message string
	// Retry is true if the worker asked for another attempt but none was left.
	Retry    bool
	Attempt  int
	WorkerID string
	// RetryAfter is the wait before another attempt that the worker asked for, if any.
	RetryAfter time.Duration
	// Stack is where the handler failed. Only the Attempts that Get returns have it, and not for
	// end users. A task keeps the newest 64 KiB of its stacks.
	Stack string `json:",omitempty"`
	// ErrorType is the type of the handler's error in the worker's language, such as KeyError or
	// *fs.PathError; empty if it has none.
	ErrorType string `json:",omitempty"`
	// Step is the name of the handler's step, or other named call, whose error this is; empty if there is none.
	Step string `json:",omitempty"`
}

func (e *TaskError) Error() string { return cmp.Or(e.Message, e.Reason, "the task failed") }

// Error is any error other than the failure of a task: for example, the balancer rejected
// the call, or the connection broke.
type Error struct {
	Code codes.Code
	// Reason is a code from the balancer, such as QUEUE_FULL, or from the SDK, such as
	// NO_CONNECTION, FATE_UNKNOWN, CONTEXT_ENDED or CLIENT_CLOSED.
	Reason  string
	Message string
	// RetryAfter is how long to wait before trying again; 0 if another try is not
	// expected to help.
	RetryAfter time.Duration
	// Metadata may be shared with other errors: don't change it.
	Metadata map[string]string
	TaskID   string
	cause    error
}

func (e *Error) Error() string { return cmp.Or(e.Message, e.Reason, e.Code.String()) }

// Unwrap makes errors.Is work with context.Canceled, context.DeadlineExceeded and
// ErrFateUnknown.
func (e *Error) Unwrap() error { return e.cause }

// GRPCStatus makes status.Code and status.FromError work with an Error.
func (e *Error) GRPCStatus() *status.Status {
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Domain: domain, Reason: e.Reason, Metadata: e.Metadata}}
	if e.RetryAfter > 0 {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(e.RetryAfter)})
	}
	st := status.New(e.Code, e.Message)
	if with, err := st.WithDetails(details...); err == nil {
		return with
	}
	return st
}

const domain = "reparto"

// ErrFateUnknown means that a task may or may not have run, or been enqueued. Test for it
// with errors.Is. There are three causes: the connection broke after a task was sent that
// is not Idempotent; a task's time limit passed without an outcome from the balancer; or
// a request of Enqueue got no answer, and no repeat succeeded.
var ErrFateUnknown = errors.New("the task's fate is unknown")

func (c *Client) errClosed(id string) error {
	if c.closeErr != nil {
		return c.closeErr
	}
	return &Error{Code: codes.Canceled, Reason: string(reason.ClientClosed), Message: "the client was closed", TaskID: id}
}

func errFateUnknown(id string, broke error) error {
	return &Error{
		Code: codes.Unavailable, Reason: string(reason.FateUnknown), TaskID: id, cause: ErrFateUnknown,
		Message: fmt.Sprintf("the connection broke after the task was sent (%v): it may have run, or not; set Idempotent if it may run twice", messageOf(broke)),
	}
}

// errNoConnection is the error of a task that found no stream within the connect timeout;
// last is why there was none.
func (e *endpoint) errNoConnection(id string, last error) error {
	return &Error{
		Code: codes.Unavailable, Reason: string(reason.NoConnection), RetryAfter: time.Second, TaskID: id,
		Message: fmt.Sprintf("no connection to %s in time (connect timeout %v): %s", e.target, e.opt.connectTimeout, messageOf(last)),
	}
}

// errExpired is the error of a task that was not sent within its time limit; when names
// the obstacle.
func (e *endpoint) errExpired(id, when string) error {
	return &Error{
		Code: codes.DeadlineExceeded, Reason: string(reason.TaskExpired), TaskID: id, cause: context.DeadlineExceeded,
		Message: "the task's time limit passed " + when,
	}
}

// errUnanswered is the error of a task that was sent but has no outcome after its time
// limit.
func (e *endpoint) errUnanswered(id string) error {
	return &Error{
		Code: codes.DeadlineExceeded, Reason: string(reason.TaskExpired), TaskID: id,
		Message: fmt.Sprintf("the task's time limit passed %v ago, and %s has not said what became of it: it may have run, or not", grace, e.target),
		cause:   errors.Join(context.DeadlineExceeded, ErrFateUnknown),
	}
}

// messageOf returns the message of a gRPC error, or of nil if there was no answer.
func messageOf(err error) string {
	if err == nil {
		return "it has not answered yet"
	}
	return status.Convert(err).Message()
}

func errContext(ctx context.Context, id string) error {
	err := ctx.Err()
	code := codes.Canceled
	if errors.Is(err, context.DeadlineExceeded) {
		code = codes.DeadlineExceeded
	}
	return stopped.Note(ctx, &Error{
		Code: code, Reason: string(reason.ContextEnded), TaskID: id, cause: err,
		Message: "no outcome before the context ended: " + err.Error(),
	})
}

// fromFrame converts an error that the balancer sent in a frame.
func fromFrame(e *pb.Error, id string) *Error {
	out := &Error{
		Code: codes.Code(e.GetCode()), Reason: e.GetReason(), Message: e.GetMessage(), TaskID: id,
		RetryAfter: time.Duration(e.GetRetryAfterMs()) * time.Millisecond, Metadata: e.GetMetadata(),
	}
	switch out.Code {
	case codes.OK: // an error must not have the code OK
		out.Code = codes.Unknown
	case codes.DeadlineExceeded:
		out.cause = context.DeadlineExceeded
	case codes.Canceled:
		out.cause = context.Canceled
	}
	return out
}

// fromStatus converts the error of a gRPC call or stream.
func fromStatus(err error) *Error {
	st := status.Convert(err)
	out := &Error{Code: st.Code(), Message: st.Message()}
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *errdetails.ErrorInfo:
			if d.GetDomain() == domain {
				out.Reason, out.Metadata = d.GetReason(), d.GetMetadata()
			}
		case *errdetails.RetryInfo:
			out.RetryAfter = d.GetRetryDelay().AsDuration()
		}
	}
	if tooLarge(out) && strings.Contains(out.Message, "received") { // gRPC has answered before the balancer could
		out.Message += ": to send a larger payload, " + remedy.Fit(remedy.RaiseMaxPayload)
	}
	return out
}

// permanent reports whether another connection would end with the same error.
func (e *Error) permanent() bool {
	return e.Code == codes.Unauthenticated || e.Code == codes.PermissionDenied || e.Code == codes.Unimplemented
}

// neverRan reports whether the balancer never assigned the task to a worker.
func neverRan(e *pb.Error) bool {
	n := e.GetMetadata()["attempts"]
	return n == "" || n == "0"
}
