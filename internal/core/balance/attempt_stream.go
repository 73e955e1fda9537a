package balance

import (
	"fmt"
	"time"

	"reparto/internal/core/task"
)

// The caller of a task that streams takes pieces of the answer while the handler runs. The State holds none of them.
// It says which attempt may send some, and allows no other attempt or result after the first piece.

// StreamingCaller returns the waiter of a task that streams, if the token is that of its running attempt. Otherwise it
// returns the zero Waiter. With hasPiece, the attempt becomes the last.
func (s *State) StreamingCaller(ses *Session, token uint64, hasPiece bool) Waiter {
	e := s.running(ses, token)
	if e == nil || e.task.Stream == task.NoStream {
		return Waiter{}
	}
	if hasPiece {
		e.task.Stream = task.StreamBegun
		e.task.RunAtMostOnce()
	}
	return e.waiter
}

// mayMissPieces reports whether the caller's pieces may not be those of r, which has not come in the session of the
// running attempt.
func (e *entry) mayMissPieces(r *Result) bool {
	return e.task.Stream == task.StreamBegun || e.task.Stream == task.StreamAwaited && r.OutputItems > 0
}

// mayHaveServedCaller reports whether a caller that leaves may have got all the pieces that it wanted, as when a user
// stops a chat's answer. Only its owner knows whether a foreign task has sent any.
func (e *entry) mayHaveServedCaller() bool {
	return e.task.Stream == task.StreamBegun || e.foreign() && e.task.HasOutput
}

// hasNotBegun reports whether the worker promises with f that the running attempt had no effect.
func (e *entry) hasNotBegun(f *task.Failure) bool {
	isServersCall := e.task.IsForServer() && e.d == nil && !e.foreign() && e.task.Stream != task.StreamBegun
	return f.Reason == task.ReasonNotBegun && (e.task.Stream == task.StreamAwaited || isServersCall)
}

// afterFirstPiece says why a task with task.StreamBegun ends.
const afterFirstPiece = "not tried again: the caller has got a part of the answer"

// tooLateForStream returns the outcome for a worker that asks for another attempt after the first piece.
func tooLateForStream(f *task.Failure, worker string) *task.Failure {
	switch {
	case f.Snoozes():
		return explainFailure(&task.Failure{Reason: task.ReasonSnoozed, Message: f.Message}, afterFirstPiece)
	case f.Reason == task.ReasonCancelled: // as at the end of its drain timeout
		return lostInStream(worker)
	}
	return explainFailure(f, afterFirstPiece)
}

func lostInStream(worker string) *task.Failure {
	return &task.Failure{
		Reason: task.ReasonWorkerLost, Message: "worker " + worker + " was lost while it answered; " + afterFirstPiece,
	}
}

const (
	// slowPayload is the size from which a payload may delay the heartbeats behind it for so long that its worker ends
	// the connection, in bytes. Smaller ones are not blamed for a link that breaks.
	slowPayload = 64 << 10
	// maxBrokenLinks is how often such a payload is sent in vain. Each time, it also delays its worker's other tasks.
	maxBrokenLinks = 2
)

// requeueUndelivered is for a task that waits for its worker, whose assignment has never arrived there. It fails the
// task instead if its payload seems to be the cause.
func (s *State) requeueUndelivered(now time.Time, e *entry, p *pastAttempt) {
	e.awaitedAttempt, p.lost = 0, false
	size := len(e.task.Payload)
	if size >= slowPayload {
		e.history.brokenLinks++
	}
	if e.history.brokenLinks < maxBrokenLinks {
		s.requeueNotBegun(now, e)
		return
	}
	f := &task.Failure{Reason: task.ReasonWorkerLost, Message: fmt.Sprintf(
		"a worker's connection broke twice while it received the payload of %d bytes, last that of %s; the call has not "+
			"run. A payload must arrive within two heartbeats: use a faster link, a longer heartbeat, or the blob store",
		size, p.worker)}
	s.finish(now, e, task.Outcome{State: task.Failed, Attempt: p.attempt, WorkerID: p.worker, Failure: f}, task.CancelSuperseded)
}

// requeueNotBegun returns a task to its place after an attempt that had no effect.
func (s *State) requeueNotBegun(now time.Time, e *entry) {
	e.ensureHistory().notBegun++
	s.retryReturned(now, e)
}

// hasNeverBegun reports whether e is unfinished, and has had no attempt that may have had an effect.
func (e *entry) hasNeverBegun() bool {
	onlyNotBegun := e.history != nil && e.attempt == e.history.notBegun
	return (e.attempt == 0 || onlyNotBegun) && !e.state.Terminal()
}

// RegistrationID identifies one registration of a worker's process. It is zero for a worker that names none.
type RegistrationID struct {
	Process string // the contract's run_id
	Number  uint64 // counts the registrations of the process
}

// follows reports whether r is the next registration of the same process. Its claims then list all that the process
// has begun and this balancer has not acknowledged. A registration in between may have reached another balancer, which
// would have acknowledged the results.
func (r RegistrationID) follows(before RegistrationID) bool {
	return r.Process != "" && r.Process == before.Process && r.Number == before.Number+1
}
