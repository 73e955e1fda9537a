package balance

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// An attempt that the balancer has ended is an orphan until its handler has returned or its worker is
// lost. It counts against the limits of its key, and its worker must learn of the end. Both must
// outlast a broken stream, a restart and an adoption, so orphans are stored; marks_running.go has more.

// orphan is in one of three phases: a session holds it, a session was asked to stop it elsewhere,
// or it waits for its worker.
type orphan struct {
	task.Orphan
	durable bool        // its task was
	stored  bool        // it has a mark
	held    *assignment // has its place, if set
	key     *keyQueue   // its place otherwise; nil without limits
	asked   *Session
	until   time.Time // while it waits
}

// orphanTable holds the orphans by worker and token.
type orphanTable struct {
	byWorker   map[string]map[uint64]*orphan
	len        int
	nextExpiry time.Time // no wait ends earlier; zero if there is none
}

func (t *orphanTable) add(o *orphan) {
	if t.byWorker == nil {
		t.byWorker = map[string]map[uint64]*orphan{}
	}
	if t.byWorker[o.WorkerID] == nil {
		t.byWorker[o.WorkerID] = map[uint64]*orphan{}
	}
	t.byWorker[o.WorkerID][o.Token] = o
	t.len++
}

// of returns the orphans of a worker, in an order that depends only on the facts.
func (t *orphanTable) of(worker string) []*orphan {
	if t.byWorker[worker] == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(t.byWorker[worker]), func(a, b *orphan) int { return cmp.Compare(a.Token, b.Token) })
}

func (t *orphanTable) await(o *orphan, until time.Time) {
	if o.held, o.asked, o.until = nil, nil, until; t.nextExpiry.IsZero() || until.Before(t.nextExpiry) {
		t.nextExpiry = until
	}
}

// newOrphan adds an orphan that has no phase yet. It returns nil if the attempt is one already.
func (s *State) newOrphan(now time.Time, e *entry, p *pastAttempt, reason string) *orphan {
	if s.orphans.byWorker[p.worker][p.token] != nil {
		return nil
	}
	o := &orphan{Orphan: s.describeOrphan(now, e, p, reason), durable: e.d != nil}
	o.stored = o.durable || e.fn.limitsRunning() && s.marks.hasRoom()
	if s.orphans.add(o); o.stored {
		s.marks.put(task.Change{Setting: o.Mark()})
	}
	return o
}

func (s *State) describeOrphan(now time.Time, e *entry, p *pastAttempt, reason string) task.Orphan {
	o := task.Orphan{
		TaskID: e.task.ID, Function: e.fn.name, Owner: e.task.Owner, Key: e.task.Key, Journal: s.marks.journal,
		Token: p.token, WorkerID: p.worker, Principal: p.principal, Reason: reason, Ended: task.ListTime(s.Wall(now)),
	}
	if e.d != nil {
		o.Journal = cmp.Or(e.d.journal.ID, o.Journal)
	}
	return o
}

func (a *assignment) asPast() *pastAttempt {
	return &pastAttempt{token: a.token, worker: a.session.WorkerID, principal: a.session.Principal}
}

// leavesOrphan reports whether an attempt that ends for this reason must be followed. Without limits
// that excludes time limits, which the worker enforces itself, and attempts that another has superseded.
func (e *entry) leavesOrphan(reason string) bool {
	harmless := reason == task.CancelDeadline || reason == task.CancelAttemptTimeout || reason == task.CancelSuperseded
	return !e.foreign() && (e.fn.queue.limits != nil || e.d != nil && !harmless)
}

// orphanAssignment is for an assignment whose session is being asked to stop it.
func (s *State) orphanAssignment(now time.Time, a *assignment, reason string) {
	if e := a.entry; e != nil && e.leavesOrphan(reason) {
		if o := s.newOrphan(now, e, a.asPast(), reason); o != nil {
			o.held = a
		}
	}
}

// orphanAwaited is for a task that is about to end, perhaps while it waits for its worker.
func (s *State) orphanAwaited(now time.Time, e *entry, end *task.Outcome, reason string) {
	if e.awaitedAttempt == 0 || !e.leavesOrphan(reason) || !e.due.After(now) {
		return
	}
	if p := &e.past()[e.awaitedAttempt-1]; end.State != task.Succeeded || end.Attempt != p.attempt {
		s.placeOrphan(s.newOrphan(now, e, p, reason), e.due)
	}
}

// orphanUnclaimed is for a restored attempt that is given up. If its worker is connected, that may
// still run it for the balancer that has started it.
func (s *State) orphanUnclaimed(now time.Time, e *entry, p *pastAttempt) {
	if ses := s.sessions.byWorker[p.worker]; ses != nil && ses.StopsElsewhere {
		s.placeOrphan(s.newOrphan(now, e, p, task.CancelSuperseded), now)
	}
}

// RestoreOrphan adds an orphan from its mark, unless it is known. It waits until claimUntil for its worker.
func (s *State) RestoreOrphan(now time.Time, stored *task.Orphan, claimUntil time.Time) {
	if s.orphans.byWorker[stored.WorkerID][stored.Token] == nil {
		o := &orphan{Orphan: *stored, durable: true, stored: true}
		s.orphans.add(o)
		s.placeOrphan(o, claimUntil)
		s.assignReopened(now)
	}
}

// placeOrphan gives a new orphan, which may be nil, its place and its first phase.
func (s *State) placeOrphan(o *orphan, until time.Time) {
	if o == nil {
		return
	}
	if f := s.functions[o.Function]; f != nil && f.queue.limits != nil {
		o.key = (&entry{fn: f, task: task.Task{Owner: o.Owner, Key: o.Key}}).countEarlier()
	}
	if ses := s.sessions.byWorker[o.WorkerID]; ses == nil || !s.reachOrphan(o, ses) {
		s.orphans.await(o, until)
	}
}

// reachOrphan reports whether a session of its worker will say when an orphan has stopped.
func (s *State) reachOrphan(o *orphan, ses *Session) bool {
	switch a := ses.adopted[o.Token]; {
	case ses.Principal != o.Principal:
		return false
	case a != nil && !a.cancelSent: // it is the current attempt again
		s.endOrphan(o)
	case a != nil:
		if a.key == nil {
			a.key, o.key = o.key, nil
		}
		s.uncount(o.key)
		o.held, o.key = a, nil
	case ses.StopsElsewhere && !o.Running: // its balancer may be alive, and only cut off from the store
		o.asked = ses
		s.effects = append(s.effects, Effect{
			Kind: CancelAssignment, Session: ses, Token: o.Token, Reason: o.Reason, TaskID: o.TaskID, Durable: o.durable, Elsewhere: true,
		})
	default:
		return false
	}
	return true
}

// claimOrphans is for a session that has joined with its claims. A peer may claim later.
func (s *State) claimOrphans(ses *Session) {
	for _, o := range s.orphans.of(ses.WorkerID) {
		if o.held == nil && !s.reachOrphan(o, ses) && !ses.remote() {
			s.endOrphan(o)
		}
	}
}

// leaveOrphans is for a session that is about to lose its assignments.
func (s *State) leaveOrphans(now time.Time, l Leaving) {
	if s.draining {
		s.orphanSubmitted(now, l.Session)
	}
	for _, o := range s.orphans.of(l.Session.WorkerID) {
		switch a := o.held; {
		case a == nil && o.asked == nil:
		case !l.Broken && !s.draining:
			s.endOrphan(o)
		default:
			if a != nil && a.key != nil && a.key.owner.fn.queue.limits != nil {
				o.key, a.key = a.key, nil
			}
			s.orphans.await(o, now.Add(s.opt.ReconnectWindow))
		}
	}
}

// orphanStopped is for an answer of a session. a is its assignment; nil if the session holds none.
func (s *State) orphanStopped(ses *Session, token uint64, a *assignment) {
	if o := s.orphans.byWorker[ses.WorkerID][token]; o != nil && o.held == a && o.Principal == ses.Principal {
		s.endOrphan(o)
	}
}

// expireOrphans ends the orphans whose workers have not reconnected in time. A balancer that is
// stopping takes no workers, and leaves them to the next.
func (s *State) expireOrphans(now time.Time) {
	t := &s.orphans
	if t.nextExpiry.IsZero() || t.nextExpiry.After(now) {
		return
	}
	t.nextExpiry = time.Time{}
	for _, worker := range slices.Sorted(maps.Keys(t.byWorker)) {
		for _, o := range t.of(worker) {
			switch {
			case o.held != nil || o.asked != nil || s.draining:
			case o.until.After(now):
				t.await(o, o.until)
			default:
				s.endOrphan(o)
			}
		}
	}
}

// unplaceOrphans is for a function that loses its limits, and may then be dropped with its keys.
func (s *State) unplaceOrphans(f *function) {
	for _, worker := range slices.Sorted(maps.Keys(s.orphans.byWorker)) {
		for _, o := range s.orphans.of(worker) {
			if o.Function == f.name {
				s.uncount(o.key)
				o.key = nil
			}
		}
	}
}

// endOrphan frees the place of an orphan. Call assignReopened before the fact ends.
func (s *State) endOrphan(o *orphan) {
	all := s.orphans.byWorker
	s.orphans.len--
	if delete(all[o.WorkerID], o.Token); len(all[o.WorkerID]) == 0 {
		delete(all, o.WorkerID)
	}
	if s.uncount(o.key); o.stored {
		s.marks.put(task.Change{Setting: o.Mark(), Unset: true})
	}
}
