package balance

import (
	"time"

	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// Submit accepts a task, or returns ErrDraining, ErrNoWorker, ErrIDConflict, a *LimitError,
// a *KeyInUseError or a *QueueFullError. The task must be valid, and its ID new unless the client chose it
// (OwnID) or the task is durable. If a client repeats a task with the same ID and
// content, Submit returns the Ref of the existing task, and joined is true; if that task has finished,
// Finish follows at once. A submitted task with FreshID never joins an existing one,
// and its outcome is not kept.
//
// If a worker is free, the next one in the ring gets the task at once, with the effect Assign. Otherwise the task
// waits in the queue of its function.
func (s *State) Submit(now time.Time, t *task.Task) (_ Ref, joined bool, _ error) {
	named := t.OwnID || t.Durable != nil
	if named {
		if e := s.tasks.byID[t.ID]; e != nil && !s.tasks.dropIfExpired(now, e) {
			defer s.assignReopened(now)
			ref, err := s.joinExisting(e, t)
			return ref, err == nil, err
		}
	}
	if s.draining && t.Parent() == nil { // a running task may need its child to come to an end
		return Ref{}, false, ErrDraining
	}
	if t.Request.Has(task.Tagged) && !s.Tags.binds(t, now) {
		untagged := *t
		untagged.Untag()
		return s.Submit(now, &untagged)
	}
	f := s.functions[t.Function]
	if err := s.admission.keepFirst(f, t); err != nil {
		return Ref{}, false, err
	}
	awaitsWorker := t.FailFast && !f.hasWorkerFor(t)
	if awaitsWorker && !now.Before(s.sessions.expected.until) {
		return Ref{}, false, s.Pools.refused(now, t, f, ErrNoWorker)
	}
	bytes := t.Bytes()
	free := s.freeSession(f, t)
	if err := s.admission.check(now, t, f, bytes, free); err != nil {
		return Ref{}, false, s.Pools.refused(now, t, f, err)
	}
	if f == nil {
		f = s.function(t.Function)
	}
	e := s.addEntry(now, t, f, bytes)
	if named {
		s.tasks.byID[t.ID], e.indexed = e, true
	}
	f.totals.Submitted++
	s.measures.All.Submitted++
	f.submitted.Add(now)
	if f.keepsLatest() {
		s.KeepLatest.arrivals.note(t)
	}
	if t.Durable != nil {
		s.acceptDurable(now, e)
		s.KeepLatest.join(now, e)
		s.overdue(now, e) // before it can replace another task
		s.assignWaiting(now, f)
		return e.ref, false, nil
	}
	s.counts.bytes += bytes
	e.due = now
	s.KeepLatest.join(now, e)
	if free != nil {
		s.assignUnqueued(now, e, free)
		s.KeepLatest.started(now, e)
		s.assignReopened(now)
		return e.ref, false, nil
	}
	if awaitsWorker {
		s.sessions.expected.tasks = append(s.sessions.expected.tasks, e.ref)
	}
	s.enqueue(e)
	s.supersede(now, e)
	s.assignWaiting(now, f)
	return e.ref, false, nil
}

// addEntry puts an accepted task into the tables, and counts it against its owner's quota. bytes is t.Bytes().
// The caller gives the entry its first state.
func (s *State) addEntry(now time.Time, t *task.Task, f *function, bytes int) *entry {
	e := s.tasks.add()
	e.task = *t
	e.fn = f
	e.bytes = bytes
	e.size = sizeOf(t)
	e.accepted = now
	e.task.Function = f.name // one string for all
	if t.Priority == 0 {
		e.task.Priority = task.DefaultPriority
	}
	e.rank = s.rankFrom(now, e, now)
	e.seq = s.tasks.nextSeq()
	s.Quotas.Add(e.task.Owner, 1, e.bytes)
	f.tasks++
	return e
}

// freeSession returns a session that can take a new task of f at once, or nil. f may be nil.
func (s *State) freeSession(f *function, t *task.Task) *Session {
	limited := f != nil && f.queue.limits != nil
	if limited && (f.queue.limitsDelay(t) || s.KeepLatest.mustQueue(f, t)) {
		return nil
	}
	return s.sessionInTurn(f, t)
}

// sessionInTurn is freeSession without the limits of f: it asks the ring whose turn it is.
func (s *State) sessionInTurn(f *function, t *task.Task) *Session {
	if f == nil || f.paused || f.loading {
		return nil
	}
	if t.Request.Has(task.Tagged) {
		return s.Tags.freeSession(t)
	}
	if f.ring.Selective() || t.BringsInputs() || t.Relayed {
		return s.freeSessionFor(f, t, sizeOf(t))
	}
	ses := f.ring.Next(ring.Request{Key: firstKey(t)})
	if ses != nil && f.queue.first != nil && s.next(f, allQueues&^suspectQueues, 0) != nil {
		// suspects don't block other tasks
		return nil
	}
	return ses
}

// acceptDurable schedules a durable task, or queues it if its RunAt has passed.
func (s *State) acceptDurable(now time.Time, e *entry) {
	e.d = &durable{enqueued: s.Clock.At(now).UnixNano()}
	s.counts.durables++
	s.counts.resident += e.residentBytes()
	s.tasks.recharge(e)
	s.joinRun(e)
	if e.fn.lined() {
		s.joinLine(now, e)
	}
	if e.task.Open() > 0 {
		s.Dependencies.begin(e)
	}
	s.waitForRunAt(now, e)
}

// waitForRunAt gives a task its first state: it waits for its RunAt, unless that has passed.
func (s *State) waitForRunAt(now time.Time, e *entry) {
	if at := e.task.Durable.RunAt.Add(-s.Clock.Ahead()); at.After(now) {
		s.waitFor(e, task.WaitDelay, at)
	} else {
		s.waitFor(e, 0, now)
	}
}

// joinExisting handles a task with an ID that is already in the tables.
func (s *State) joinExisting(e *entry, t *task.Task) (Ref, error) {
	if !t.OwnID || !e.task.OwnID || e.task.Owner != t.Owner || !e.task.Fingerprint.Matches(t.Fingerprint) {
		return Ref{}, ErrIDConflict
	}
	if t.Durable != nil && e.d == nil { // the existing task is not on disk
		return Ref{}, ErrIDConflict
	}
	if t.Durable == nil && t.FreshID { // the ID was declared fresh but already exists
		return Ref{}, ErrIDConflict
	}
	if t.Durable != nil && !t.Durable.Submitted && !e.state.Terminal() && e.task.Durable.Submitted {
		s.acknowledge(e)
	}
	if e.state.Terminal() && !e.keptUntil().IsZero() {
		s.effects = append(s.effects, Effect{
			Kind: Finish, Ref: e.ref, TaskID: e.task.ID, Outcome: e.completion.outcome,
		})
	}
	return e.ref, nil
}

// Waiter returns a pointer through which the caller sets a task's waiter, or nil if the
// task is not in the tables. The pointer is valid until the next fact.
func (s *State) Waiter(ref Ref) *Waiter {
	if e := s.tasks.get(ref); e != nil {
		return &e.waiter
	}
	return nil
}

// Abandon reports that no client waits for a task any more. It cancels the task unless
// that is durable.
func (s *State) Abandon(now time.Time, ref Ref, reason string) {
	if e := s.tasks.get(ref); e != nil && e.d == nil {
		s.Cancel(now, ref, reason)
	}
}

// Cancel ends a task with the outcome CANCELLED. It does nothing if the task has
// already finished.
func (s *State) Cancel(now time.Time, ref Ref, reason string) {
	if e := s.tasks.get(ref); e != nil && !e.state.Terminal() {
		s.finish(now, e, task.Outcome{State: task.Cancelled, Attempt: int(e.attempt)}, reason)
		s.assignReopened(now)
	}
}

// Empty reports whether every task has its outcome, and every durable task has it on
// disk.
func (s *State) Empty() bool {
	return s.counts.queued+s.counts.scheduled+s.counts.running+s.counts.unsettled == 0
}

// Running returns the number of tasks that run.
func (s *State) Running() int { return s.counts.running }

// Shutdown refuses new tasks from now on and ends those that wait and are not durable:
// they are CANCELLED with a failure of reason SHUTDOWN, and the number of their
// attempts shows whether a worker ever had them. Running tasks continue.
func (s *State) Shutdown(now time.Time) {
	s.draining, s.sessions.offers.changed = true, true
	for _, e := range s.tasks.entries {
		if e != nil && e.d == nil && (e.state == task.Queued || e.state == task.Scheduled) {
			s.cancelForShutdown(now, e)
		}
	}
	s.assignReopened(now)
}

func (s *State) cancelForShutdown(now time.Time, e *entry) {
	message, attempts := ErrDraining.Error(), int(e.attempt)
	if e.hasNeverBegun() {
		attempts = 0
	}
	if e.task.Stream == task.StreamBegun {
		message = "the balancer has stopped before the answer was whole; " + afterFirstPiece
	}
	s.finish(now, e, task.Outcome{
		State:   task.Cancelled,
		Attempt: attempts,
		Failure: &task.Failure{Reason: task.CancelShutdown, Message: message},
	}, task.CancelShutdown)
}
