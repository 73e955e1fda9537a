package api

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/text/clip"
	"reparto/internal/wire/method"
	"reparto/internal/wire/remedy"
)

// taskFields are the fields that SubmitRequest, StreamTask and EnqueueTask share.
type taskFields interface {
	GetTaskId() string
	GetFunction() string
	GetPayload() []byte
	GetText() string
	GetMetadata() map[string]string
	GetMaxAttempts() int32
	GetPriority() int32
	GetKey() string
}

// submitFields are the fields of a task whose client waits for the outcome.
type submitFields interface {
	taskFields
	GetFailFast() bool
}

// limits are the limits that a border checks.
type limits struct{ dispatch.Limits }

// task validates a task from the wire and writes it to t, which must be empty except for
// FreshID and Blob. A duration of 0 means absent. asText is set if the client sent text
// instead of a payload. The error is a *refusal; t is then incomplete.
func (l *limits) task(t *task.Task, now time.Time, f submitFields, asText bool, timeout, attemptTimeout time.Duration) error {
	defaults := l.Functions.Of(f.GetFunction())
	t.Metadata = f.GetMetadata()
	if err := l.content(t, f, asText, defaults.MaxAttempts); err != nil {
		return err
	}
	t.FailFast = f.GetFailFast()
	switch {
	case timeout == 0:
		timeout = defaultLimit(l.DefaultTimeout, attemptTimeout, l.MaxTimeout)
	case timeout < task.MinTimeout || timeout > l.MaxTimeout:
		return Invalid("timeout", fmt.Sprintf("is %v; give %v to %v, or 0 for the default of %v", timeout, task.MinTimeout, l.MaxTimeout, l.DefaultTimeout))
	}
	t.Deadline = now.Add(timeout)
	if attemptTimeout != 0 && (attemptTimeout < task.MinTimeout || attemptTimeout > l.MaxTimeout) {
		return Invalid("attempt_timeout", fmt.Sprintf("is %v; give %v to %v, or 0 for none", attemptTimeout, task.MinTimeout, l.MaxTimeout))
	}
	t.AttemptTimeout = cmp.Or(attemptTimeout, defaults.AttemptTimeout)
	return nil
}

// defaultLimit returns the time limit of a task that sets none. If the usual one would cut short the attempt that
// the caller has allowed, it is added to that, as the time for waiting.
func defaultLimit(usual, attemptTimeout, most time.Duration) time.Duration {
	if attemptTimeout < usual {
		return usual
	}
	return usual + min(attemptTimeout, most-usual)
}

// Check validates a task from the wire and writes it to t, which must be empty except for
// FreshID. It does not set the Owner. A duration of 0 means absent. asText is set if the
// client sent text instead of a payload. The error can be returned to the peer; t is then
// incomplete.
func (s *Tasks) Check(t *task.Task, now time.Time, f submitFields, asText bool, timeout, attemptTimeout time.Duration) error {
	return s.limits.task(t, now, f, asText, timeout, attemptTimeout)
}

// content converts and validates the fields that all kinds of tasks share; the caller has set Metadata,
// and adds the times. If FreshID is set, it leaves the fingerprint to the caller: a submitted task
// needs none. attempts is the default of the function, or 0. The error is a *refusal.
func (l *limits) content(t *task.Task, f taskFields, asText bool, attempts int) error {
	t.ID, t.Function, t.Payload = f.GetTaskId(), f.GetFunction(), f.GetPayload()
	t.MaxAttempts, t.Priority = int(f.GetMaxAttempts()), int(f.GetPriority())
	if err := task.CheckFunction(t.Function); err != nil {
		return Refuse(err)
	}
	if method.IsRoute(t.Function) {
		return routeAsFunction("function", t.Function)
	}
	if t.Key = f.GetKey(); t.Key != "" {
		if err := task.CheckKey(t.Key); err != nil {
			return Refuse(err)
		}
	}
	if asText {
		if len(t.Payload) > 0 {
			return Invalid("payload", "is given beside text; give one of them")
		}
		t.Payload = []byte(f.GetText())
	}
	if t.Blob != nil && len(t.Payload) > 0 {
		return Invalid("payload_ref", "is given beside a payload or text; give one of them")
	}
	if len(t.Payload) > l.MaxPayload {
		r := invalid("payload", aboveMaxPayload(len(t.Payload), l.MaxPayload))
		r.reason = string(reason.PayloadTooLarge)
		return r
	}
	if len(t.Metadata) > 0 {
		if err := task.CheckMetadata("metadata", t.Metadata); err != nil {
			return Refuse(err)
		}
	}
	switch attempts = cmp.Or(attempts, l.DefaultMaxAttempts); {
	case t.MaxAttempts == 0:
		t.MaxAttempts = attempts
	case t.MaxAttempts < 0 || t.MaxAttempts > task.MaxMaxAttempts:
		return Invalid("max_attempts", fmt.Sprintf("is %d; give 1 to %d, or 0 for the default of %d", t.MaxAttempts, task.MaxMaxAttempts, attempts))
	}
	switch {
	case t.Priority == 0:
		t.Priority = task.DefaultPriority
	case t.Priority < task.Urgent || t.Priority > task.Idle:
		return Invalid("priority", fmt.Sprintf("is %d; give %d (urgent) to %d (idle), or 0 for %d", t.Priority, task.Urgent, task.Idle, task.DefaultPriority))
	}
	if t.ID != "" {
		if err := task.CheckNewID(t.ID); err != nil {
			return Refuse(err)
		}
		t.OwnID = true
		if !t.FreshID {
			t.Fingerprint = t.Content()
		}
	}
	return nil
}

// aboveMaxPayload returns the problem of a field that exceeds the limit for payloads.
func aboveMaxPayload(size, limit int) string {
	return fmt.Sprintf("has %d bytes; at most %d are allowed: send less, or %s", size, limit, remedy.RaiseMaxPayload)
}

// failureToWire shortens texts again: older balancers stored them in full. It leaves the stack to
// addStacks.
func failureToWire(f *task.Failure) *pb.Failure {
	if f == nil {
		return nil
	}
	message := f.Message
	if f.Reason == string(reason.NotesTooLarge) { // the balancer has written it
		message = remedy.Fit(message)
	}
	return &pb.Failure{
		Reason:       clip.Head(f.Reason, task.MaxFailureReason),
		Message:      clip.Head(message, task.MaxFailureMessage),
		Retry:        f.Retry,
		RetryAfterMs: f.RetryAfter.Milliseconds(),
		ErrorType:    f.ErrorType,
		Step:         f.Step,
	}
}

// KnownID returns a peer's task ID, or "" if it is too long to be valid.
func KnownID(id string) string {
	if len(id) > task.MaxIDLen {
		return ""
	}
	return id
}

// FailureFromWire converts a worker's failure. It supplies a missing reason, shortens
// long texts, and limits the retry delay to a valid duration.
func FailureFromWire(f *pb.Failure) *task.Failure {
	if f == nil {
		return nil
	}
	why := f.GetReason()
	if why == "" {
		why = string(reason.HandlerError)
	}
	return &task.Failure{
		Reason: clip.Head(why, task.MaxFailureReason), Message: clip.Head(f.GetMessage(), task.MaxFailureMessage), Retry: f.GetRetry(),
		RetryAfter: Millis(max(f.GetRetryAfterMs(), 0)), Status: string(f.GetStatus()), Stack: f.GetStack(), ErrorType: f.GetErrorType(),
		Step: f.GetStep(),
	}
}

// Millis converts milliseconds from the wire into a duration, without overflow.
func Millis(ms int64) time.Duration {
	const most = int64(1<<63-1) / int64(time.Millisecond)
	return time.Duration(min(max(ms, -most), most)) * time.Millisecond
}

// RegistrationFromWire converts a worker's registration; the backend validates it.
func RegistrationFromWire(r *pb.Register, address string) dispatch.Registration {
	reg := dispatch.Registration{
		WorkerID: r.GetWorkerId(), Functions: r.GetFunctions(), Slots: int(r.GetSlots()),
		Labels: r.GetLabels(), Build: r.GetBuild(), Address: address,
		MaxPayload: int(max(min(r.GetMaxPayloadBytes(), math.MaxInt32), -1)), Text: r.GetText(), Blobs: r.GetBlobs(), Notes: r.GetNotes(),
		StopsElsewhere: r.GetStopsElsewhere(), Saves: r.GetSaves(), Pages: r.GetPages(), Repeats: r.GetRepeats(),
		MaxBlob: int(max(r.GetMaxBlobBytes(), 0)), Repeatable: r.GetRepeatableFunctions(), NoPrefetch: r.GetNoPrefetch(),
		Exclusive:      r.GetExclusiveFunctions(),
		Forwards:       r.GetForwards(),
		LargeMessages:  r.GetLargeMessages(),
		Relays:         r.GetRelays(),
		RegistrationID: dispatch.RegistrationID{Process: r.GetRunId(), Number: r.GetAttempt()},
	}
	for _, t := range r.GetRunning() {
		reg.Running = append(reg.Running, dispatch.Claim{
			TaskID: t.GetTaskId(), Attempt: int(t.GetAttempt()), Token: t.GetToken(), Finished: t.GetFinished(),
		})
	}
	return reg
}
