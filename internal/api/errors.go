package api

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"runtime/debug"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/protoadapt"
	"google.golang.org/protobuf/types/known/durationpb"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/api/textpeers"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/engine/scheduler"
	"reparto/internal/engine/waits"
	"reparto/internal/wire/remedy"
)

// domain is the ErrorInfo domain of all errors of the balancer.
const domain = "reparto"

// bug is the message that a peer receives for an internal error.
const bug = "a bug in the balancer; its log has the details"

// retryHint is the delay suggested to clients when a retry may succeed.
const retryHint = 500 * time.Millisecond

// refusal is an error for a peer. It is sent as the status of a call or in a frame of a
// stream.
type refusal struct {
	code       codes.Code
	reason     string
	message    string
	field      string // for errors about a field
	retryAfter time.Duration
	metadata   map[string]string
	framed     *pb.Error // cached by frame
}

func (r *refusal) Error() string { return remedy.Fit(r.message) }

// GRPCStatus implements the interface by which grpc converts a handler's error.
func (r *refusal) GRPCStatus() *status.Status {
	details := []protoadapt.MessageV1{&errdetails.ErrorInfo{Domain: domain, Reason: r.reason, Metadata: r.metadata}}
	if r.field != "" {
		details = append(details, &errdetails.BadRequest{FieldViolations: []*errdetails.BadRequest_FieldViolation{
			{Field: r.field, Description: r.Error(), Reason: r.reason},
		}})
	}
	if r.retryAfter > 0 {
		details = append(details, &errdetails.RetryInfo{RetryDelay: durationpb.New(r.retryAfter)})
	}
	st := status.New(r.code, r.Error())
	if with, err := st.WithDetails(details...); err == nil {
		return with
	}
	return st // never happens with these details; the code and message suffice
}

// frame returns the error as a message for a frame. The message is cached: callers must
// not modify it, nor call frame concurrently.
func (r *refusal) frame() *pb.Error {
	if r.framed == nil {
		r.framed = &pb.Error{
			Code: int32(r.code), Reason: r.reason, Message: r.Error(),
			RetryAfterMs: r.retryAfter.Milliseconds(), Metadata: maps.Clone(r.metadata),
		}
	}
	return r.framed
}

// FrameError converts any error into a message for a frame. An error that is not a
// refusal is reported as a bug, without its details.
func FrameError(err error) *pb.Error {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.frame()
	}
	return &pb.Error{Code: int32(codes.Internal), Reason: string(reason.Internal), Message: bug}
}

// IsRefusal reports whether err can be returned to a peer, with a reason of the contract.
func IsRefusal(err error) bool {
	_, refused := errors.AsType[*refusal](err)
	return refused
}

// NewRefusal returns an error for a peer, with a code and a reason of the contract.
func NewRefusal(code codes.Code, why reason.Reason, message string) error {
	return &refusal{code: code, reason: string(why), message: Shorten(message)}
}

// Panicked logs a panic of a call and returns the error for its peer.
func Panicked(ctx context.Context, log *slog.Logger, p any) error {
	log.ErrorContext(ctx, "a call panicked", "panic", p, "stack", string(debug.Stack()))
	return &refusal{code: codes.Internal, reason: string(reason.Internal), message: bug}
}

// Invalid returns the error for a request with an invalid field.
func Invalid(field, problem string) error { return invalid(field, problem) }

// InvalidBody returns the error for a request that can't be decoded because of a field,
// which may be one that the contract lacks.
func InvalidBody(field, problem string) error {
	r := invalid(field, problem)
	r.reason = string(reason.Body)
	return r
}

// invalid gives the field's name in capitals as the reason, or BODY if the contract lacks that.
func invalid(field, problem string) *refusal {
	why := reason.Reason(strings.ReplaceAll(strings.ToUpper(field), ".", "_"))
	if !why.Known() {
		why = reason.Body
	}
	return &refusal{
		code: codes.InvalidArgument, reason: string(why), field: field, message: field + ": " + Shorten(problem),
	}
}

// Refuse maps errors of the backend and the admission to errors for a peer, with their
// code and reason. It returns other errors, and nil, unchanged.
func Refuse(err error) error {
	if err == nil {
		return nil
	}
	if r, ok := errors.AsType[*refusal](err); ok {
		return r
	}
	if r, ok := errors.AsType[*admission.Refusal](err); ok {
		return notAdmitted(r)
	}
	if bad, ok := errors.AsType[*task.InvalidError](err); ok {
		return invalid(bad.Field, bad.Problem)
	}
	if misuse, ok := errors.AsType[*task.StepError](err); ok {
		return stepRefusal(misuse)
	}
	if dependency, ok := errors.AsType[*waits.DependencyError](err); ok {
		return dependencyRefusal(dependency)
	}
	if full, ok := errors.AsType[*dispatch.QueueFullError](err); ok {
		return &refusal{
			code: codes.ResourceExhausted, reason: string(reason.QueueFull), message: full.Error(), retryAfter: retryHint,
			metadata: map[string]string{"limit": strconv.Itoa(full.Max)},
		}
	}
	if full, ok := errors.AsType[*account.FullError](err); ok {
		return memoryFull(full)
	}
	if over, ok := errors.AsType[*dispatch.LimitError](err); ok {
		return overLimit(over)
	}
	if errors.Is(err, task.ErrNoEdges) {
		return NewRefusal(codes.FailedPrecondition, reason.NotIndexed, task.ErrNoEdges.Error()+`: wait until it is built`)
	}
	if errors.Is(err, task.ErrUnindexed) {
		return NewRefusal(codes.FailedPrecondition, reason.NotIndexed, task.ErrUnindexed.Error()+
			`: list by id, or wait until it is built`)
	}
	if first, ok := errors.AsType[*dispatch.KeyInUseError](err); ok {
		r := &refusal{
			code:     codes.AlreadyExists,
			reason:   string(reason.KeyInUse),
			message:  first.Error(),
			metadata: map[string]string{"first_task_id": first.TaskID},
		}
		if _, ofChild := errors.AsType[*dispatch.KeyBusyError](err); ofChild {
			r.retryAfter = retryHint
		}
		return r
	}
	if _, ok := errors.AsType[*dispatch.RepairPendingError](err); ok {
		return &refusal{
			code: codes.FailedPrecondition, reason: string(reason.CleanUpBegun), message: err.Error(), retryAfter: retryHint,
		}
	}
	if early, ok := errors.AsType[*task.EarlyAnswerError](err); ok {
		return NewRefusal(codes.FailedPrecondition, reason.TaskWaiting, early.Error())
	}
	if earlier, ok := errors.AsType[*dispatch.EarlierRefusedError](err); ok {
		return earlierRefused(earlier)
	}
	if store, ok := errors.AsType[*dispatch.StoreError](err); ok {
		return &refusal{
			code: codes.Unavailable, reason: string(reason.StoreUnavailable), message: store.Error(), retryAfter: retryHint,
		}
	}
	if refused, ok := errors.AsType[*dispatch.RefusedError](err); ok {
		return &refusal{code: codes.FailedPrecondition, reason: string(reason.StoreRefused), message: refused.Error()}
	}
	for _, row := range refusalOf {
		if errors.Is(err, row.err) {
			return &refusal{code: row.code, reason: string(row.reason), message: row.err.Error(), retryAfter: row.retryAfter}
		}
	}
	return err
}

// notAdmitted converts a refusal of the admission.
func notAdmitted(r *admission.Refusal) *refusal {
	to := &refusal{code: codeOf[r.Kind], reason: r.Reason, message: Shorten(r.Message), retryAfter: r.RetryAfter}
	if r.Principal != "" {
		to.metadata = map[string]string{"principal": r.Principal}
	}
	return to
}

var codeOf = [...]codes.Code{
	admission.Unauthenticated: codes.Unauthenticated, admission.Denied: codes.PermissionDenied,
	admission.OverLimit: codes.ResourceExhausted, admission.Unavailable: codes.Unavailable,
}

var refusalOf = []struct {
	err        error
	code       codes.Code
	reason     reason.Reason
	retryAfter time.Duration
}{
	{task.ErrAuthorizationErased, codes.FailedPrecondition, reason.StoreRefused, 0},
	{dispatch.ErrNoWorker, codes.Unavailable, reason.NoWorker, retryHint},
	{dispatch.ErrNoFreeSlot, codes.Unavailable, reason.NoWorker, retryHint},
	{dispatch.ErrDraining, codes.Unavailable, reason.Draining, retryHint},
	{dispatch.ErrClosed, codes.Unavailable, reason.Draining, retryHint},
	{dispatch.ErrIDConflict, codes.AlreadyExists, reason.TaskIDConflict, 0},
	{dispatch.ErrTaskNotFound, codes.NotFound, reason.TaskNotFound, 0},
	{dispatch.ErrNotFinished, codes.FailedPrecondition, reason.TaskNotFinished, 0},
	{dispatch.ErrWorkerNotFound, codes.NotFound, reason.WorkerNotFound, 0},
	{dispatch.ErrWorkerIDTaken, codes.PermissionDenied, reason.WorkerIDTaken, 0},
	{dispatch.ErrLimitsInFile, codes.FailedPrecondition, reason.LimitsInFile, 0},
	{dispatch.ErrColdBacklog, codes.FailedPrecondition, reason.QueueFull, 0},
	{dispatch.ErrReplaced, codes.Aborted, reason.SessionReplaced, 0},
	{dispatch.ErrSilent, codes.Aborted, reason.WorkerSilent, retryHint},
	{dispatch.ErrSendBlocked, codes.Aborted, reason.SendBlocked, retryHint},
	{dispatch.ErrMessageTooLarge, codes.ResourceExhausted, reason.MessageTooLarge, 0},
	{dispatch.ErrBlobMissing, codes.NotFound, reason.BlobMissing, 0},
	{waits.ErrTooManyToRetry, codes.FailedPrecondition, reason.DependencyFailed, 0},
	{waits.ErrCycle, codes.FailedPrecondition, reason.DependencyFailed, 0},
	{errNoBlobs, codes.FailedPrecondition, reason.NoBlobs, 0},
	{errIsBlob, codes.FailedPrecondition, reason.ResultIsBlob, 0},
	{output.ErrBehind, codes.ResourceExhausted, reason.StreamLimit, retryHint},
	{ErrSlowConsumer, codes.ResourceExhausted, reason.SlowConsumer, retryHint},
	{ErrSlowWatcher, codes.ResourceExhausted, reason.SlowConsumer, retryHint},
	{scheduler.ErrNotFound, codes.NotFound, reason.ScheduleNotFound, 0},
	{scheduler.ErrReadOnly, codes.FailedPrecondition, reason.ScheduleReadOnly, 0},
	{scheduler.ErrVersion, codes.Aborted, reason.ScheduleChanged, 0},
	{scheduler.ErrTooMany, codes.ResourceExhausted, reason.ScheduleLimit, 0},
	{scheduler.ErrUnreadable, codes.FailedPrecondition, reason.ScheduleUnreadable, 0},
	{textpeers.ErrTaken, codes.PermissionDenied, reason.TextAdapterTaken, 0},
	{textpeers.ErrReplaced, codes.Aborted, reason.TextAdapterReplaced, 0},
	{textpeers.ErrTooMany, codes.ResourceExhausted, reason.TextAdapterLimit, time.Minute},
}

// ErrSlowConsumer ends the stream of a client that does not read its outcomes.
var ErrSlowConsumer = errors.New("the outcomes that wait to be read passed the outbox limit; read faster, or have less in flight")

// failed converts an error of the backend: to a refusal, to the status of a call that has
// ended, or to a bug, with the details only in the log.
func failed(ctx context.Context, log *slog.Logger, err error) error {
	if over := ctx.Err(); over != nil && errors.Is(err, over) {
		return status.FromContextError(over).Err()
	}
	if r, ok := errors.AsType[*refusal](Refuse(err)); ok {
		return r
	}
	log.ErrorContext(ctx, "a call failed in a way that no table knows", "error", err)
	return &refusal{code: codes.Internal, reason: string(reason.Internal), message: bug}
}

// NoVerdict returns the error for a task that ended without a worker's result; nil if
// there is a result.
func NoVerdict(o *task.Outcome) error {
	if r := noVerdict(o); r != nil {
		return r
	}
	return nil
}

func noVerdict(o *task.Outcome) *refusal {
	switch {
	case o.State == task.Cancelled && o.Failure != nil && o.Failure.Reason == task.CancelShutdown:
		return &refusal{
			code: codes.Unavailable, reason: string(reason.Draining), message: o.Failure.Message, retryAfter: retryHint,
			metadata: map[string]string{"attempts": strconv.Itoa(o.Attempt)},
		}
	case o.State == task.Cancelled && o.Failure != nil && o.Failure.Reason == task.CancelNoWorker:
		return &refusal{code: codes.Unavailable, reason: o.Failure.Reason, message: o.Failure.Message, retryAfter: retryHint}
	case o.State == task.Cancelled && o.Failure != nil && o.Failure.Reason == task.CancelSuperseded:
		return &refusal{code: codes.Canceled, reason: o.Failure.Reason, message: o.Failure.Message}
	case o.State == task.Cancelled:
		return &refusal{code: codes.Canceled, reason: task.ReasonTaskCancelled, message: "the task was cancelled"}
	case o.State == task.Expired:
		where, state := "while it waited to run", task.Queued
		if o.WasRunning {
			where, state = "while a worker ran it", task.Running
		}
		message := "the time limit passed " + where
		if o.Failure != nil {
			message = o.Failure.Message
		}
		r := &refusal{
			code: codes.DeadlineExceeded, reason: task.ReasonTaskExpired, message: message,
			metadata: map[string]string{"state": state.String(), "attempts": strconv.Itoa(o.Attempt)},
		}
		if o.WaitedTooLong() {
			r.retryAfter = retryHint
		}
		return r
	}
	return nil
}
