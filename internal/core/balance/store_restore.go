package balance

import (
	"cmp"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
)

// Restore adds a task from its record in the store. Pass the records in order of Due,
// then Seq, with wall-clock times. A task that was RUNNING waits until claimUntil for
// its worker to reclaim it. No task is assigned before a worker joins. A task that a newer
// one has overtaken is cancelled; see LookUpStarts.
func (s *State) Restore(now time.Time, r *task.Record, claimUntil time.Time) Ref {
	e := s.restore(now, r, claimUntil)
	s.KeepLatest.cancelIfOvertaken(now, e, r)
	return e.ref
}

// restore is Restore for a task that nothing can have overtaken.
func (s *State) restore(now time.Time, r *task.Record, claimUntil time.Time) *entry {
	e, changed := s.tasks.add(), len(s.Writes.changed)
	e.task = r.Task
	e.bytes = max(s.storedBytes(r), s.Pager.loadingBytes)
	e.size = max(sizeOf(&r.Task), int32(min(r.PayloadBytes+r.InputBytes(), maxSize)))
	if e.task.Priority == 0 {
		e.task.Priority = task.DefaultPriority
	}
	e.fn = s.function(r.Function)
	e.task.Function = e.fn.name // one string for all
	e.fn.tasks++
	s.Quotas.Add(e.task.Owner, 1, e.bytes)
	e.accepted = s.Clock.FactTime(now, r.Enqueued)
	e.seq = r.Seq
	e.task.Deadline = r.Deadline.Add(-s.Clock.Ahead())
	s.tasks.lastSeq = max(s.tasks.lastSeq, r.Seq)
	e.due = r.Due.Add(-s.Clock.Ahead())
	e.rank = s.rankFrom(now, e, e.due)
	e.failed = int32(r.FailedAttempts)
	e.lost = int32(r.CountedLost % task.ReplacedMark)
	e.totalLost = int32(r.LostAttempts)
	e.replaced = r.CountedLost >= task.ReplacedMark
	e.d = &durable{
		attempts: r.Attempts, stored: r.State, absent: r.Payload == nil, journal: r.Journal, abandoned: r.Abandoned,
		enqueued: r.Enqueued.UnixNano(),
	}
	s.counts.resident += e.residentBytes()
	for i := range r.Attempts {
		a := &r.Attempts[i]
		if a.Failure != nil && a.Failure.Message != "" && e.d.unsaved.from == 0 {
			// Write all attempts again after a restart: another version of the balancer
			// may have stored them differently.
			e.d.unsaved.from = int32(r.Attempts[0].Number)
		}
		e.attempt = max(e.attempt, int32(a.Number))
		if !r.Manual() { // no worker may deliver a late result for an answer
			s.tasks.addPast(e, pastAttempt{
				token: a.Token, attempt: a.Number, worker: a.WorkerID, principal: a.Principal,
			})
		}
	}
	s.Process.restore(now, e)
	s.tasks.index(e)
	s.counts.durables++
	switch {
	case e.task.Open() > 0:
		s.Dependencies.begin(e)
		s.waitForRunAt(now, e)
	case r.Waits() == task.WaitAnswer:
		s.waitFor(e, task.WaitAnswer, now)
	case r.State == task.Scheduled:
		s.waitFor(e, r.Waits(), e.due)
		if e.waitsFor.Has(task.HandlerWaits) { // wake may return it to this place
			e.rank = s.rankFrom(now, e, s.mayRunSince(now, e))
		}
	case r.State == task.Running:
		past := e.past()
		if len(past) == 0 { // the record does not name the worker
			s.enqueue(e)
			break
		}
		e.rank = s.rankFrom(now, e, s.mayRunSince(now, e)) // it was at the head of its queue
		last := &past[len(past)-1]
		for _, a := range r.Attempts { // a worker may have reclaimed an earlier one
			if a.Ended.IsZero() {
				last = cmp.Or(e.findPast(a.Token, a.Number), last)
			}
		}
		last.lost = true
		s.sessions.unclaimed++
		s.Process.restoreAttempt(e, r, last)
		e.awaitedAttempt = e.pastIndex(last)
		s.sessions.disconnected.add(last.worker, e.ref, claimUntil)
		s.waitFor(e, task.WaitWorker, claimUntil)
	default:
		e.due = clock.Sooner(e.due, now) // 0.4.0 could store a queued run as due at its deadline
		s.enqueue(e)
	}
	e.d.changed = false // it is as stored
	s.Writes.truncate(changed)
	e.d.graced = r.Graced && e.awaitedAttempt > 0
	if r.Graced && !e.d.graced {
		s.Writes.touch(e) // else the next start would move its deadline again
	}
	s.tasks.recharge(e)
	s.Writes.abridge(e)
	if r.Damage != nil { // before it could take the place of another task
		s.failDamaged(now, e, r.Damage)
		return e
	}
	if e.fn.lined() {
		s.lineUp(now, e)
	}
	s.KeepLatest.join(now, e)
	s.joinRun(e)
	return e
}

// storedBytes is task.Bytes for a stored task, with its payload and the results that were copied for it.
func (s *State) storedBytes(r *task.Record) int {
	n := r.Bytes() + s.Dependencies.copiedBytes(r.After()) + r.Run().StoredBytes()
	if r.Payload == nil && r.Blob == nil {
		n += r.PayloadBytes
	}
	return n
}

// Restored reports that all records have been restored. It sorts the queues by how long
// the tasks have waited.
func (s *State) Restored() {
	s.admission.allowSurplus()
	for _, f := range s.functions {
		f.queue.sort(func(a, b *entry) int {
			return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.seq, b.seq))
		})
	}
}

// Revive queues a finished task again that did not succeed, from its record in the
// store. The task keeps the list of its attempts. It must not be in the tables.
func (s *State) Revive(now time.Time, r *task.Record) Ref {
	seq := r.Seq
	if f := s.functions[r.Function]; f != nil && (f.lined() || f.keepsLatest()) {
		seq = s.tasks.nextSeq() // the newest of its key
	}
	return s.revive(now, r, seq)
}

// ReviveInPlace is Revive, but the task returns to its old place in its line.
func (s *State) ReviveInPlace(now time.Time, r *task.Record) Ref { return s.revive(now, r, r.Seq) }

// ReviveLater calls revive, which is Revive or ReviveInPlace, and lets the task wait until a time.
func (s *State) ReviveLater(now time.Time, revive func() Ref, until time.Time) Ref {
	s.deferAssigning()
	defer s.assignDeferred(now)
	ref := revive()
	if e := s.tasks.get(ref); e.unassigned() {
		e.task.Deadline = e.task.Deadline.Add(until.Sub(now))
		s.waitFor(e, task.WaitBackoff, until)
	}
	return ref
}

func (s *State) revive(now time.Time, r *task.Record, seq uint64) Ref {
	was := r.State
	c := *r
	c.State = task.Queued
	c.Due = s.Clock.At(now)
	c.FailedAttempts = 0
	c.LostAttempts = 0
	c.CountedLost = 0
	c.Outcome, c.Journal = task.Outcome{}, task.Journal{} // this balancer owns the task from now on
	c.Deadline = c.Due.Add(r.Durable.TTL)
	if r.Open() > 0 { // it keeps its RunAt
		c.Deadline = clock.Later(c.Due, r.Durable.RunAt).Add(r.Durable.TTL)
	}
	c.Seq = seq
	c.Durable = new(*r.Durable) // other tasks may share it
	c.Durable.RetriedAt = c.Due.UnixNano()
	if run := c.Run(); c.Durable.Run != nil {
		run.Retried = run.Retried || c.HasSaves
		run.Place = task.RunPlace{}
		run.BackoffAfter = 0
		c.SetRun(run)
	}
	e := s.restore(now, &c, now)
	e.d.stored = was
	if r := e.candidate(); r != nil {
		r.retried = true
	}
	e.rank = s.rankOf(&e.task, now)
	if c.Due.Sub(r.Finished) < measure.RecentFailure {
		e.fn.totals.CountRevival(was, e.task.Parent())
		s.measures.All.CountRevival(was, e.task.Parent())
	}
	s.countSubmitted(now, e.fn)
	s.Writes.touch(e)
	s.assignWaiting(now, e.fn)
	return e.ref
}

// Reviving reports whether a task has been revived, and the store may still have its outcome.
func (s *State) Reviving(id string) bool {
	ref, ok := s.Find(id)
	return ok && s.tasks.get(ref).reviving()
}

// confirmed reports whether the store has a durable task as an unfinished one.
func (e *entry) confirmed() bool { return e.d.stored != task.None && !e.reviving() }

func (e *entry) reviving() bool { return e.d != nil && e.d.stored.Terminal() }

// Unrevive removes the tasks that the last call of Changes was to revive, and reports whether
// there were any. Call it before Unwritten if other balancers can retry them meanwhile.
func (ws *Writes) Unrevive(now time.Time) (some bool) {
	for i, e := range ws.writing {
		if e.matches(&ws.records[i]) && e.reviving() {
			ws.core.revoke(now, e)
			some = true
		}
	}
	return some
}

// countSubmitted counts a restored task as a new one.
func (s *State) countSubmitted(now time.Time, f *function) {
	f.totals.Submitted++
	s.measures.All.Submitted++
	f.submitted.Add(now)
}

// mayRunSince returns the earliest time at which e could have run.
func (s *State) mayRunSince(now time.Time, e *entry) time.Time {
	if e.task.Durable == nil || e.task.Durable.RunAt.IsZero() {
		return e.accepted
	}
	at := s.Clock.FactTime(now, e.task.Durable.RunAt)
	if e.state == task.Queued && at.After(e.due) { // it was cancelled and retried before its time
		at = e.due
	}
	return clock.Later(e.accepted, at)
}
