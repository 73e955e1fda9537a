package balance

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// A foreign task belongs to another balancer, its owner, which has handed it over: see
// task.Task.IsForeign. It never waits in a queue: a worker here gets it at once, or SubmitForeign
// returns ErrNoFreeSlot. Whatever ends its attempt ends the task here, and the owner
// decides what follows.

// ErrNoFreeSlot refuses a foreign task, because no worker can take it at once.
var ErrNoFreeSlot = errors.New("no worker here has a free slot for the task")

func (e *entry) foreign() bool { return e.task.IsForeign() }

// SubmitForeign assigns a foreign task to the next free worker, or returns ErrDraining, ErrNoFreeSlot or a
// *QueueFullError. The task must be valid and not durable. Its owner has applied the limits of its function, and has
// counted it as submitted. Its ID may also be that of another task here.
func (s *State) SubmitForeign(now time.Time, t *task.Task) (Ref, error) {
	return s.startForeign(now, t, s.sessionInTurn(s.functions[t.Function], t))
}

// startForeign is SubmitForeign with a session that offers the task's function and has a free slot, or with nil.
func (s *State) startForeign(now time.Time, t *task.Task, free *Session) (Ref, error) {
	if s.draining {
		return Ref{}, ErrDraining
	}
	if free == nil {
		return Ref{}, ErrNoFreeSlot
	}
	f, bytes := s.functions[t.Function], t.Bytes()
	if !s.admission.fitsForeignReserve(t) {
		if err := s.admission.check(now, t, f, bytes, free); err != nil {
			return Ref{}, err
		}
	}
	e := s.addEntry(now, t, f, bytes)
	e.attempt = t.Foreign - 1 // the assignment adds 1
	e.due = now
	s.counts.bytes += bytes
	s.counts.foreignBytes += foreignContent(t)
	s.assignUnqueued(now, e, free)
	s.assignReopened(now)
	return e.ref, nil
}

// foreignContent returns the bytes that a foreign task keeps only until it is sent to its worker.
func foreignContent(t *task.Task) int { return len(t.Payload) + task.MetadataBytes(t.Metadata) }

// ForeignSent frees the content of a foreign task whose assignment has left the send queue. Only its owner
// can assign it again.
func (ho *Handovers) ForeignSent(ses *Session, token uint64) {
	e := ho.core.running(ses, token)
	if e == nil || !e.foreign() {
		return
	}
	freed := foreignContent(&e.task)
	e.task.Payload, e.task.Metadata = nil, nil
	e.bytes -= freed
	ho.core.counts.bytes -= freed
	ho.core.counts.foreignBytes -= freed
	ho.core.Quotas.Add(e.task.Owner, 0, -freed)
}

// HoldsForeign reports whether the session has an assignment of a foreign task.
func (ses *Session) HoldsForeign() bool {
	return slices.ContainsFunc(ses.assignments, func(a *assignment) bool { return a.entry != nil && a.entry.foreign() })
}

// Stop asks the worker of a foreign task to stop, or does so when that reconnects. The task ends with
// the worker's answer or loss. Until then its owner may accept a late result, and keeps its place in
// the limits.
func (s *State) Stop(now time.Time, ref Ref, reason string) {
	if e := s.tasks.get(ref); e != nil && e.foreign() {
		s.stopForeign(now, e, reason)
	}
}

func (s *State) stopForeign(now time.Time, e *entry, reason string) {
	h := e.ensureHistory()
	h.stopped = cmp.Or(h.stopped, reason)
	if a := e.current; a != nil {
		s.learnFromStop(now, e, h.stopped)
		s.sendCancel(now, a, h.stopped)
		if h.stopped == task.CancelAttemptTimeout {
			a.overdue = timedOut
		}
	}
}

// stopOverdue stops a foreign task that has run out of time.
func (s *State) stopOverdue(now time.Time, e *entry, reason string) {
	s.stopForeign(now, e, reason)
	e.task.AttemptTimeout = 0
	e.task.Deadline = now.Add(time.Hour) // each unfinished task has a timer
	s.setTimer(e)
}

// SendSavesToOwner records that the owner of a foreign task takes the saves of its handler. So the task is durable
// there: it was enqueued, unless it is a stored call.
func (s *State) SendSavesToOwner(ref Ref, storedCall bool) {
	if e := s.tasks.get(ref); e != nil {
		e.ownerSaves, e.ownerEnqueued = true, !storedCall
	}
}

// ForeignSaves returns the waiter of a running task after SendSavesToOwner. For any other token, it returns
// the zero Waiter.
func (s *State) ForeignSaves(ses *Session, token uint64) Waiter {
	if e := s.running(ses, token); e != nil && e.ownerSaves {
		return e.waiter
	}
	return Waiter{}
}

func (s *State) countForeign(e *entry) {
	e.fn.totals.Foreign++
	s.measures.All.Foreign++
}

// loseForeign ends a foreign task that was lost with its worker.
func (s *State) loseForeign(now time.Time, e *entry, p *pastAttempt) {
	s.finish(now, e, task.Outcome{
		State: task.Failed, Attempt: p.attempt, WorkerID: p.worker, LossCounted: !p.notBlamed && s.countsAsLoss(e, p),
		Failure: &task.Failure{
			Reason: task.ReasonWorkerLost, Message: "worker " + p.worker + " was lost while it ran it", Retry: true,
		},
	}, task.CancelSuperseded)
}
