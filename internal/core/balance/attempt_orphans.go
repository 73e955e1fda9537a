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
// outlast a broken stream, a restart and an adoption, so orphans are stored; attempt_orphans_submitted.go has more.

// orphan is in one of three phases: a session holds it, a session was asked to stop it elsewhere,
// or it waits for its worker.
type orphan struct {
	task.Orphan
	durable    bool        // its task was
	enqueued   bool        // its task was no call; false if that is not known
	stored     bool        // it has a mark
	assignment *assignment // has its place, if set
	key        *keyQueue   // its place otherwise; nil without limits
	asked      *Session
	until      time.Time // while it waits
}

// Orphans holds the orphans by worker and token.
type Orphans struct {
	core *State

	byWorker   map[string]map[uint64]*orphan
	len        int
	nextExpiry time.Time // no wait ends earlier; zero if there is none
}

func (ot *Orphans) add(o *orphan) {
	if ot.byWorker == nil {
		ot.byWorker = map[string]map[uint64]*orphan{}
	}
	if ot.byWorker[o.WorkerID] == nil {
		ot.byWorker[o.WorkerID] = map[uint64]*orphan{}
	}
	ot.byWorker[o.WorkerID][o.Token] = o
	ot.len++
}

// of returns the orphans of a worker, in an order that depends only on the facts.
func (ot *Orphans) of(worker string) []*orphan {
	if ot.byWorker[worker] == nil {
		return nil
	}
	return slices.SortedFunc(maps.Values(ot.byWorker[worker]), func(a, b *orphan) int {
		return cmp.Compare(a.Token, b.Token)
	})
}

func (ot *Orphans) await(o *orphan, until time.Time) {
	o.assignment, o.asked, o.until = nil, nil, until
	if ot.nextExpiry.IsZero() || until.Before(ot.nextExpiry) {
		ot.nextExpiry = until
	}
}

// create adds an orphan that has no phase yet. It returns nil if the attempt is one already.
func (ot *Orphans) create(now time.Time, e *entry, p *pastAttempt, reason string) *orphan {
	if ot.byWorker[p.worker][p.token] != nil {
		return nil
	}
	o := &orphan{Orphan: ot.describe(now, e, p, reason), durable: e.d != nil, enqueued: e.isEnqueued()}
	o.stored = o.durable || e.fn.limitsRunning() && ot.core.Marks.HasRoom()
	ot.add(o)
	if o.stored {
		ot.core.Marks.Set(o.Mark())
	}
	return o
}

func (ot *Orphans) describe(now time.Time, e *entry, p *pastAttempt, reason string) task.Orphan {
	o := task.Orphan{
		TaskID: e.task.ID, Function: e.fn.name, Owner: e.task.Owner, Key: e.task.Key, Journal: ot.core.Marks.Journal(),
		Token: p.token, WorkerID: p.worker, Principal: p.principal, Reason: reason,
		Ended: task.ListTime(ot.core.Clock.At(now)),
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
// that excludes time limits, which the worker enforces itself, and attempts that another has superseded,
// unless a clean-up may wait for them.
func (e *entry) leavesOrphan(reason string) bool {
	harmless := reason == task.CancelDeadline || reason == task.CancelAttemptTimeout || reason == task.CancelSuperseded
	return !e.foreign() && (e.fn.isLimited() || e.d != nil && (!harmless || e.mayBeUndone()))
}

// addAssignment is for an assignment whose session is being asked to stop it.
func (ot *Orphans) addAssignment(now time.Time, a *assignment, reason string) {
	if e := a.entry; e != nil && e.leavesOrphan(reason) {
		if o := ot.create(now, e, a.asPast(), reason); o != nil {
			o.assignment = a
		}
	}
}

// addAwaited is for a task that is about to end, perhaps while it waits for its worker.
func (ot *Orphans) addAwaited(now time.Time, e *entry, end *task.Outcome, reason string) {
	if e.awaitedAttempt == 0 || !e.leavesOrphan(reason) || !e.due.After(now) {
		return
	}
	if p := &e.past()[e.awaitedAttempt-1]; end.State != task.Succeeded || end.Attempt != p.attempt {
		ot.place(ot.create(now, e, p, reason), e.due)
	}
}

// addUnclaimed is for a restored attempt that is given up. If its worker is connected, that may
// still run it for the balancer that has started it.
func (ot *Orphans) addUnclaimed(now time.Time, e *entry, p *pastAttempt) {
	if ses := ot.core.sessions.byWorker[p.worker]; ses != nil && ses.StopsElsewhere {
		ot.place(ot.create(now, e, p, task.CancelSuperseded), now)
	}
}

// Restore adds an orphan from its mark, unless it is known. It waits until claimUntil for its worker.
func (ot *Orphans) Restore(now time.Time, stored *task.Orphan, claimUntil time.Time) {
	if ot.byWorker[stored.WorkerID][stored.Token] == nil {
		o := &orphan{Orphan: *stored, durable: true, stored: true}
		ot.add(o)
		ot.place(o, claimUntil)
		ot.core.assignReopened(now)
	}
}

// place gives a new orphan, which may be nil, its place and its first phase.
func (ot *Orphans) place(o *orphan, until time.Time) {
	if o == nil {
		return
	}
	if f := ot.core.functions[o.Function]; f != nil && f.queue.limits != nil {
		o.key = (&entry{fn: f, task: task.Task{Owner: o.Owner, Key: o.Key}}).countEarlier()
	}
	if ses := ot.core.sessions.byWorker[o.WorkerID]; ses == nil || !ot.reach(o, ses) {
		ot.await(o, until)
	}
}

// reach reports whether a session of its worker will say when an orphan has stopped.
func (ot *Orphans) reach(o *orphan, ses *Session) bool {
	switch a := ses.adopted[o.Token]; {
	case ses.Principal != o.Principal:
		return false
	case a != nil && !a.cancelSent: // it is the current attempt again
		ot.end(o)
	case a != nil:
		if a.key == nil {
			a.key, o.key = o.key, nil
		}
		ot.core.uncount(o.key)
		o.assignment, o.key = a, nil
	case ses.StopsElsewhere && !o.Running: // its balancer may be alive, and only cut off from the store
		o.asked = ses
		ot.core.effects = append(ot.core.effects, Effect{
			Kind: CancelAssignment, Session: ses, Token: o.Token, Reason: o.Reason, TaskID: o.TaskID,
			Durable: o.durable, Elsewhere: true,
		})
	default:
		return false
	}
	return true
}

// claim is for a session that has joined with its claims. A peer may claim later.
func (ot *Orphans) claim(ses *Session) {
	for _, o := range ot.of(ses.WorkerID) {
		if o.assignment == nil && !ot.reach(o, ses) && !ses.remote() {
			ot.end(o)
		}
	}
}

// leave is for a session that is about to lose its assignments.
func (ot *Orphans) leave(now time.Time, l Leaving) {
	if ot.core.draining {
		ot.addSubmitted(now, l.Session)
	}
	for _, o := range ot.of(l.Session.WorkerID) {
		switch a := o.assignment; {
		case a == nil && o.asked == nil:
		case !l.Broken && !ot.core.draining:
			ot.end(o)
		default:
			if a != nil && a.key != nil && a.key.owner.fn.queue.limits != nil {
				o.key, a.key = a.key, nil
			}
			window := ot.core.opt.ReconnectWindow
			if o.enqueued {
				window = ot.core.enqueuedWindow(l)
			}
			ot.await(o, now.Add(window))
		}
	}
}

// stopped is for an answer of a session. a is its assignment; nil if the session holds none.
func (ot *Orphans) stopped(ses *Session, token uint64, a *assignment) {
	if o := ot.byWorker[ses.WorkerID][token]; o != nil && o.assignment == a && o.Principal == ses.Principal {
		ot.end(o)
	}
}

// expire ends the orphans whose workers have not reconnected in time. A balancer that is
// stopping takes no workers, and leaves them to the next.
func (ot *Orphans) expire(now time.Time) {
	if ot.nextExpiry.IsZero() || ot.nextExpiry.After(now) {
		return
	}
	ot.nextExpiry = time.Time{}
	for _, worker := range slices.Sorted(maps.Keys(ot.byWorker)) {
		for _, o := range ot.of(worker) {
			switch {
			case o.assignment != nil || o.asked != nil || ot.core.draining:
			case o.until.After(now):
				ot.await(o, o.until)
			case o.durable && ot.core.Outage.until.After(now):
				ot.await(o, ot.core.Outage.until)
			default:
				ot.end(o)
			}
		}
	}
}

// unplace is for a function that loses its limits, and may then be dropped with its keys.
func (ot *Orphans) unplace(f *function) {
	for _, worker := range slices.Sorted(maps.Keys(ot.byWorker)) {
		for _, o := range ot.of(worker) {
			if o.Function == f.name {
				ot.core.uncount(o.key)
				o.key = nil
			}
		}
	}
}

// end frees the place of an orphan. Call assignReopened before the fact ends.
func (ot *Orphans) end(o *orphan) {
	all := ot.byWorker
	ot.len--
	delete(all[o.WorkerID], o.Token)
	if len(all[o.WorkerID]) == 0 {
		delete(all, o.WorkerID)
	}
	ot.core.uncount(o.key)
	if o.stored {
		ot.core.Marks.Unset(o.Mark())
	}
}
