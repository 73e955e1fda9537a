package link

import (
	"slices"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// A durable task that was handed over continues while the balancer of its worker, the peer, restarts:
//
//  1. The stopping peer cancels no such task, and says in its last Report that it will be back.
//  2. The owner keeps the peer's sessions, so that it assigns none of their tasks again.
//  3. The worker claims the task at the new process, which restores it from the shared store with Reclaim.
//  4. The new process asks for a Hello, and lists the task in its answer. The owner moves it to the new session.

// ExpectRestart announces that this balancer stops, and may be back under its name within the given time. Call it before
// the drain. Close the backend before Run ends, so that no worker delivers a result that the Link can't pass on.
func (l *Link) ExpectRestart(within time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.restartsWithin = within
}

// awaitsRestart reports whether an outcome only means that the stopping balancer has lost its worker, which will claim
// the task at the next process.
func (f *foreign) awaitsRestart(o *task.Outcome) bool {
	isShutdown := o.State == task.Cancelled && o.Attempt > 0 && o.Failure != nil && o.Failure.Reason == task.CancelShutdown
	return isShutdown && f.journal != 0 && f.owner.l.restartsWithin > 0
}

// lastReport returns the Report of a balancer that has stopped. The caller holds l.mu.
func (l *Link) lastReport() *linkpb.Report {
	r := &linkpb.Report{Name: l.opt.Name, Leaving: true}
	for _, f := range l.running.All() {
		if (*f).journal != 0 {
			r.RestartsWithinMs = uint32(l.restartsWithin.Milliseconds())
			break
		}
	}
	return r
}

// restartingPeers are the peers that have stopped while their workers ran tasks of this balancer. Link.mu guards them.
type restartingPeers []restartingPeer

type restartingPeer struct {
	*peer
	until time.Time // then the tasks that its sessions still have are assigned again
	back  bool      // a new process of the same name has reported
}

// add takes a peer that Link.peers no longer has.
func (all *restartingPeers) add(p *peer, within time.Duration) {
	p.close()
	p.l.log.Info("another balancer has stopped; the tasks that it ran wait for its restart", "node", p.name, "within", within)
	*all = append(*all, restartingPeer{peer: p, until: time.Now().Add(within)})
}

// found gives the workers of a peer the time to claim their tasks, if that peer has restarted.
func (all restartingPeers) found(p *peer) {
	for i := range all {
		if old := &all[i]; old.name == p.name && !old.back {
			old.until, old.back = time.Now().Add(p.l.backend.Limits().ClaimWindow), true
		}
	}
}

// check runs every reportInterval.
func (all *restartingPeers) check(now time.Time) {
	*all = slices.DeleteFunc(*all, func(p restartingPeer) bool {
		if now.Before(p.until) {
			return false
		}
		if !p.back {
			p.l.log.Warn("another balancer has not restarted; the tasks that it ran are assigned again", "node", p.name)
		}
		p.endSessions(dispatch.ErrGone)
		return true
	})
}

// Reclaim restores the tasks of other balancers that a registering worker has got from the previous process of this
// one. records has the stored tasks of the worker's claims. Reclaim returns those that are no such tasks. Call it
// before the worker is attached.
func (l *Link) Reclaim(worker *dispatch.Registration, records []task.Record) (others []task.Record) {
	claims := make(map[uint64]*dispatch.Claim, len(worker.Running))
	for i := range worker.Running {
		claims[worker.Running[i].Token] = &worker.Running[i]
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	restored := false
	for i := range records {
		r := &records[i]
		attempt, isClaimed := claimedAttempt(r, claims)
		switch {
		case !isClaimed || l.stopped || !slices.Contains(worker.Functions, r.Function):
			others = append(others, *r)
		case !l.hasForeign(attempt.Token):
			l.restore(worker, r, attempt)
			restored = true
		}
	}
	if restored {
		l.askForHellos()
	}
	return others
}

// claimedAttempt returns the running attempt of a stored task, if one of the claims is for its foreign token.
func claimedAttempt(r *task.Record, claims map[uint64]*dispatch.Claim) (_ task.Attempt, found bool) {
	for _, a := range r.Attempts {
		c := claims[dispatch.ForeignToken(a.Token)]
		if c != nil && c.TaskID == r.ID && c.Attempt == a.Number {
			return a, a.Ended.IsZero()
		}
	}
	return task.Attempt{}, false
}

func (l *Link) hasForeign(token uint64) bool {
	for _, o := range l.owners {
		if o.tasks[token] != nil {
			return true
		}
	}
	return false
}

// unknownOwner is the address of the owner that has the restored tasks. The holder of a task's node journal takes the
// task from there with its next Hello.
const unknownOwner = ""

// restore adds a running attempt of a stored task. The caller holds l.mu.
func (l *Link) restore(worker *dispatch.Registration, r *task.Record, attempt task.Attempt) {
	o := l.ownerAt(unknownOwner)
	o.heard = time.Now()
	f := l.newForeign()
	f.owner, f.id, f.attempt, f.token, f.journal = o, r.ID, int32(attempt.Number), attempt.Token, r.Journal.ID
	f.share = o.share(l.offers.of(dispatch.OfferOf(worker)))
	f.share.running++
	o.tasks[f.token] = f
	l.numbers++
	f.number = l.numbers
	*l.running.Add(f.number) = f
	submission := o.submission(o.heard, f.number, &linkpb.Task{
		TaskId: r.ID, Function: r.Function, Attempt: f.attempt, Token: f.token, Journal: f.journal,
		Principal: r.Owner, Key: r.Key, Priority: int32(r.Priority), StoredCall: r.Durable.Submitted,
		TakesBlob: true, TakesOutput: true, TakesSaves: true, RemainingUs: ownersTime.Microseconds(),
	})
	f.ticket = l.backend.RestoreForeign(&l.outcomes, &submission, worker)
}

// ownersTime is the time limit of a restored task. It is out of reach, since the owner applies the real limits.
const ownersTime = 365 * 24 * time.Hour

// askForHellos makes each owner open a new conversation, in which it finds its restored tasks. The caller holds l.mu.
func (l *Link) askForHellos() {
	for _, o := range l.owners {
		if o.conversation != 0 && !o.owesHello {
			o.askForHello()
		}
	}
	if l.runsOwn() { // this balancer has adopted the tasks since the worker's claims were read
		l.journals = nil // so checkJournals finds a change
	}
}

func (o *owner) askForHello() {
	o.owesHello = true
	o.l.send(o.address, &linkpb.Message{Resume: &linkpb.Resume{Conversation: o.conversation}})
}
