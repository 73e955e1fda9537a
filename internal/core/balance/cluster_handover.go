package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// A remote session stands for the free slots of another balancer, the peer: see
// Registration.Node. A task goes there only after it has waited for a worker here; see
// mayHandOver. The link between the balancers may fail at any time. That says nothing
// about the tasks, so it counts neither as a failure nor as a loss, and their places in
// the queue stay the same.

// Loss says that a peer has lost the worker that ran an assignment.
type Loss struct {
	Token    uint64
	WorkerID string // the worker that was lost
	// Counted says that the loss counts against the task; see task.Outcome.LossCounted.
	Counted bool
}

// remote reports whether the session stands for another balancer.
func (ses *Session) remote() bool { return ses.Node != "" }

func (ho *Handovers) count(e *entry) {
	e.fn.totals.HandedOver++
	ho.core.measures.All.HandedOver++
}

// matchRemote returns a waiting task of f and a remote session that may get it now; both
// are nil if there is no such pair.
func (ho *Handovers) matchRemote(now time.Time, f *function) (*entry, *Session) {
	for ses := range f.ring.EachRemote {
		if e := ho.core.next(f, ses.acceptedQueues(f), ses.capacity()); e != nil && ho.mayHandOver(now, e) {
			return e, ses
		}
	}
	return nil, nil
}

// mayHandOver reports whether e has waited long enough for a worker of this balancer. If
// not, Tick looks at its function again. Where only peers offer the function, there is
// nothing to wait for.
func (ho *Handovers) mayHandOver(now time.Time, e *entry) bool {
	at := ho.handoverAt(e)
	if !at.After(now) {
		return true
	}
	ho.add(e.fn, at)
	return false
}

func (ho *Handovers) handoverAt(e *entry) time.Time {
	if e.fn.ring.HasWorkers() && !e.isTagged() {
		return e.due.Add(ho.core.opt.HandoverAfter)
	}
	return e.due
}

// Handovers gives tasks to remote sessions, and takes the reports of the peers about them.
type Handovers struct {
	core *State

	functions []*function // those with a handoverAt
	next      time.Time   // the earliest handoverAt, or earlier
}

func (ho *Handovers) add(f *function, at time.Time) {
	if f.handoverAt.IsZero() {
		ho.functions = append(ho.functions, f)
	} else if !at.Before(f.handoverAt) {
		return
	}
	f.handoverAt = at
	if len(ho.functions) == 1 || at.Before(ho.next) {
		ho.next = at
	}
}

// tick assigns the tasks that have waited long enough for a worker here.
func (ho *Handovers) tick(now time.Time) {
	if len(ho.functions) == 0 || ho.next.After(now) {
		return
	}
	all := ho.functions
	ho.functions, ho.next = all[:0], time.Time{}
	for _, f := range all {
		at := f.handoverAt
		f.handoverAt = (time.Time{})
		if at.After(now) {
			ho.add(f, at)
		} else {
			ho.core.assignWaiting(now, f)
		}
	}
	clear(all[len(ho.functions):])
}

// SetSlots sets how many slots of the peer are free for a remote session, beside those
// that its assignments occupy. Nothing else makes them free: after an answer, the peer
// may have given the slot to a task of its own.
func (ho *Handovers) SetSlots(now time.Time, ses *Session, free int) {
	if ses.index < 0 || !ses.remote() {
		return
	}
	ses.Slots = len(ses.assignments) + max(free, 0)
	if ses.free() == 0 {
		ses.setAvailable(false)
	}
	ho.core.fillFreeSlots(now, ses)
}

// TaskID returns the ID of the task that the session holds under a token, or "".
func (s *State) TaskID(ses *Session, token uint64) (id string) {
	if a := s.assignments.find(ses, token); a != nil {
		id, _ = a.names()
	}
	return id
}

// answeredByPeer records that an assignment has ended at a remote session. Call release
// next. It returns the worker that ran the task.
func (a *assignment) answeredByPeer() (worker string) {
	if !a.resultPending {
		a.session.Slots-- // so that the slot is not free; see SetSlots
	}
	return a.worker()
}

// worker returns the ID of the worker that runs the task. If that is at a peer and not
// known, it returns the session's ID.
func (a *assignment) worker() string {
	if a.extra != nil && a.extra.progress.WorkerID != "" {
		return a.extra.progress.WorkerID
	}
	return a.session.WorkerID
}

// Return gives back assignments that the peer did not take, usually because it had no
// free slot. Their tasks wait again as if they had not been assigned. The session has no
// free slot until the next SetSlots, so that no task goes back and forth all the time.
func (ho *Handovers) Return(now time.Time, ses *Session, tokens []uint64) {
	if !ses.remote() {
		return
	}
	ho.core.deferAssigning()
	for i := len(tokens) - 1; i >= 0; i-- { // the owner of the first task gets the next turn
		a := ho.core.assignments.find(ses, tokens[i])
		if a == nil {
			continue
		}
		ses.Slots = len(ses.assignments) // none is free
		ses.setAvailable(false)
		e := a.entry
		current := e != nil && e.current == a
		a.answeredByPeer()
		ho.core.release(a)
		switch {
		case current:
			e.fn.totals.Returned++
			ho.core.measures.All.Returned++
			var pause time.Duration
			if ses.SharedFate && e.suspect() {
				pause = refusedSuspectPause
				ses.refusedSuspect = refusedSuspect{e.fn.name, now}
			}
			ho.core.requeueUnassigned(now, e, pause)
			ho.core.assignWaiting(now, e.fn)
		case e != nil:
			e.removeLate(a)
		}
	}
	ho.core.assignDeferred(now)
}

// Lose reports that the peer has lost the worker that ran an assignment. That counts like
// the loss of a worker here.
func (ho *Handovers) Lose(now time.Time, ses *Session, l Loss) {
	a := ho.core.assignments.find(ses, l.Token)
	if a == nil || !ses.remote() {
		return
	}
	e := a.entry
	// The peer gave the task to a worker that was alive, or it would have returned it.
	p := pastAttempt{
		token: a.token, attempt: int(a.attempt), worker: l.WorkerID, principal: ses.Principal,
		began: a.started(), lastHeard: a.started(), lossNoticed: now, overdue: a.overdue,
	}
	if l.Counted {
		p.lastHeard = now.Add(1) // so it was heard after the task was sent
	}
	current := e != nil && e.current == a
	a.answeredByPeer()
	ho.core.release(a)
	if current {
		p.company = companyAtPeer(e, ses)
		e.ranAt(l.WorkerID, l.Token)
		ho.core.awaitWorker(now, e, p, Leaving{})
	} else if e != nil {
		e.removeLate(a)
	}
	ho.core.fillFreeSlots(now, ses) // it may take another suspect
}

// takeFromSiblings ends the assignments that a remote session claims and that other
// sessions of the same peer still hold, so that it can claim them. So a peer may claim
// all its tasks in the first session after the link was restored.
func (ho *Handovers) takeFromSiblings(now time.Time, ses *Session) {
	if len(ses.Running) == 0 {
		return
	}
	claimed := make(map[uint64]bool, len(ses.Running))
	for i := range ses.Running {
		claimed[ses.Running[i].Token] = true
	}
	for _, other := range ho.core.sessions.all {
		if other == nil || other == ses || other.Node != ses.Node {
			continue
		}
		for _, a := range append(slices.Clone(other.assignments), other.pendingResults...) {
			if claimed[a.token] {
				ho.loseAtPeer(now, a)
			}
		}
		for _, o := range other.offers {
			ho.core.assignWaiting(now, o.fn) // it may take another suspect
		}
	}
}

// loseAtPeer ends an assignment of a remote session. Its task goes back to its place.
func (ho *Handovers) loseAtPeer(now time.Time, a *assignment) {
	e, ses := a.entry, a.session
	p := pastAttempt{
		token: a.token, attempt: int(a.attempt), worker: ses.WorkerID, principal: ses.Principal, began: a.started(),
		lossNoticed: now, overdue: a.overdue,
	}
	current := e != nil && e.current == a
	a.answeredByPeer()
	ho.core.release(a)
	switch {
	case current:
		ho.losePeer(now, e, p, ses.Node)
		ho.core.pending.reopen(e.fn)
		ho.core.putBack(now, e, 0)
	case e != nil:
		e.removeLate(a)
	}
}

// losePeer ends the attempt of a task at a peer that can't be reached any more. The peer
// may still claim the task, or deliver its result, in a later session.
func (ho *Handovers) losePeer(now time.Time, e *entry, p pastAttempt, node string) {
	e.current = nil
	ho.core.recordPast(e, p).lost = true
	e.ended(ho.core.Clock.At(now), p.token, &task.Failure{
		Reason: task.ReasonPeerLost, Message: "the link to balancer " + node + " was lost while that one ran it",
		Retry: true,
	})
}
