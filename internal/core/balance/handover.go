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

// hasWorkers reports whether a member is active that is not remote.
func (r *ring) hasWorkers() bool { return r.active > r.activeRemotes }

// eachRemote yields the remote members with a free slot, beginning with the one whose
// turn it is. It may yield some of them twice.
func (r *ring) eachRemote(yield func(*Session) bool) {
	for _, from := range [2]int{r.remote.cursor, 0} {
		for pos := r.remote.next(from); pos >= 0; pos = r.remote.next(pos + 1) {
			if !yield(r.members[pos]) {
				return
			}
		}
	}
}

// advanceRemoteTurn moves the turn past this session among the remote members of the ring.
func (ses *Session) advanceRemoteTurn(e *entry) {
	for _, o := range ses.offers {
		if o.fn == e.fn {
			o.fn.ring.remote.cursor = o.pos + 1
		}
	}
}

func (s *State) countHandover(e *entry) {
	e.fn.totals.HandedOver++
	s.measures.all.HandedOver++
}

// matchRemote returns a waiting task of f and a remote session that may get it now; both
// are nil if there is no such pair.
func (s *State) matchRemote(now time.Time, f *function) (*entry, *Session) {
	for ses := range f.ring.eachRemote {
		if e := s.next(f, ses.acceptedQueues(f), ses.capacity()); e != nil && s.mayHandOver(now, e) {
			return e, ses
		}
	}
	return nil, nil
}

// mayHandOver reports whether e has waited long enough for a worker of this balancer. If
// not, Tick looks at its function again. Where only peers offer the function, there is
// nothing to wait for.
func (s *State) mayHandOver(now time.Time, e *entry) bool {
	at := s.handoverAt(e)
	if !at.After(now) {
		return true
	}
	s.handovers.add(e.fn, at)
	return false
}

func (s *State) handoverAt(e *entry) time.Time {
	if e.fn.ring.hasWorkers() {
		return e.due.Add(s.opt.HandoverAfter)
	}
	return e.due
}

// handovers are the functions with a task that may soon go to a remote session.
type handovers struct {
	functions []*function // those with a handoverAt
	next      time.Time   // the earliest handoverAt, or earlier
}

func (h *handovers) add(f *function, at time.Time) {
	if f.handoverAt.IsZero() {
		h.functions = append(h.functions, f)
	} else if !at.Before(f.handoverAt) {
		return
	}
	if f.handoverAt = at; len(h.functions) == 1 || at.Before(h.next) {
		h.next = at
	}
}

// handOverDue assigns the tasks that have waited long enough for a worker here.
func (s *State) handOverDue(now time.Time) {
	if len(s.handovers.functions) == 0 || s.handovers.next.After(now) {
		return
	}
	all := s.handovers.functions
	s.handovers = handovers{functions: all[:0]}
	for _, f := range all {
		at := f.handoverAt
		if f.handoverAt = (time.Time{}); at.After(now) {
			s.handovers.add(f, at)
		} else {
			s.assignWaiting(now, f)
		}
	}
	clear(all[len(s.handovers.functions):])
}

// SetSlots sets how many slots of the peer are free for a remote session, beside those
// that its assignments occupy. Nothing else makes them free: after an answer, the peer
// may have given the slot to a task of its own.
func (s *State) SetSlots(now time.Time, ses *Session, free int) {
	if ses.index < 0 || !ses.remote() {
		return
	}
	ses.Slots = len(ses.held) + max(free, 0)
	if ses.free() == 0 {
		ses.setAvailable(false)
	}
	s.fillFreeSlots(now, ses)
}

// TaskID returns the ID of the task that the session holds under a token, or "".
func (s *State) TaskID(ses *Session, token uint64) (id string) {
	if a := s.assignments.held(ses, token); a != nil {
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
func (s *State) Return(now time.Time, ses *Session, tokens []uint64) {
	if !ses.remote() {
		return
	}
	s.deferAssigning()
	for i := len(tokens) - 1; i >= 0; i-- { // the owner of the first task gets the next turn
		a := s.assignments.held(ses, tokens[i])
		if a == nil {
			continue
		}
		ses.Slots = len(ses.held) // none is free
		ses.setAvailable(false)
		e := a.entry
		current := e != nil && e.current == a
		a.answeredByPeer()
		s.release(a)
		switch {
		case current:
			e.fn.totals.Returned++
			s.measures.all.Returned++
			s.requeueUnassigned(now, e, 0)
			s.assignWaiting(now, e.fn)
		case e != nil:
			e.removeLate(a)
		}
	}
	s.assignDeferred(now)
}

// Lose reports that the peer has lost the worker that ran an assignment. That counts like
// the loss of a worker here.
func (s *State) Lose(now time.Time, ses *Session, l Loss) {
	a := s.assignments.held(ses, l.Token)
	if a == nil || !ses.remote() {
		return
	}
	e := a.entry
	// The peer gave the task to a worker that was alive, or it would have returned it.
	p := pastAttempt{
		token: a.token, attempt: int(a.attempt), worker: l.WorkerID, principal: ses.Principal,
		began: a.started(), lastHeard: a.started(), lossNoticed: now,
	}
	if l.Counted {
		p.lastHeard = now.Add(1) // so it was heard after the task was sent
	}
	current := e != nil && e.current == a
	a.answeredByPeer()
	s.release(a)
	if current {
		e.ranAt(l.WorkerID, l.Token)
		s.awaitWorker(now, e, p, false)
	} else if e != nil {
		e.removeLate(a)
	}
	s.fillFreeSlots(now, ses) // it may take another suspect
}

// takeFromSiblings ends the assignments that a remote session claims and that other
// sessions of the same peer still hold, so that it can claim them. So a peer may claim
// all its tasks in the first session after the link was restored.
func (s *State) takeFromSiblings(now time.Time, ses *Session) {
	if len(ses.Running) == 0 {
		return
	}
	claimed := make(map[uint64]bool, len(ses.Running))
	for i := range ses.Running {
		claimed[ses.Running[i].Token] = true
	}
	for _, other := range s.sessions.all {
		if other == nil || other == ses || other.Node != ses.Node {
			continue
		}
		for _, a := range append(slices.Clone(other.held), other.pendingResults...) {
			if claimed[a.token] {
				s.loseAtPeer(now, a)
			}
		}
		for _, o := range other.offers {
			s.assignWaiting(now, o.fn) // it may take another suspect
		}
	}
}

// loseAtPeer ends an assignment of a remote session. Its task goes back to its place.
func (s *State) loseAtPeer(now time.Time, a *assignment) {
	e, ses := a.entry, a.session
	p := pastAttempt{token: a.token, attempt: int(a.attempt), worker: ses.WorkerID, principal: ses.Principal, began: a.started(), lossNoticed: now}
	current := e != nil && e.current == a
	a.answeredByPeer()
	s.release(a)
	switch {
	case current:
		s.losePeer(now, e, p, ses.Node)
		s.pending.reopen(e.fn)
		s.putBack(now, e, 0)
	case e != nil:
		e.removeLate(a)
	}
}

// losePeer ends the attempt of a task at a peer that can't be reached any more. The peer
// may still claim the task, or deliver its result, in a later session.
func (s *State) losePeer(now time.Time, e *entry, p pastAttempt, node string) {
	e.current = nil
	s.recordPast(e, p).lost = true
	e.ended(s.Wall(now), p.token, &task.Failure{
		Reason: task.ReasonPeerLost, Message: "the link to balancer " + node + " was lost while that one ran it", Retry: true,
	})
}
