package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// A balancer stores nothing about a foreign task, and forgets it in a restart. But the owner stores the attempt of a
// durable task, with its token. So the worker gets a token that follows from the owner's. After a restart, the
// worker's claim can then be checked against the owner's record, and the foreign task can be restored from that record.

// ForeignToken returns the token under which a worker runs a durable foreign task. It differs from the owner's token,
// because a balancer that adopts the task has both assignments.
func ForeignToken(ofOwner uint64) uint64 { return ^ofOwner }

// UseForeignToken replaces the token of a foreign task that has just been submitted with ForeignToken(ofOwner). Call it
// before Take.
func (ho *Handovers) UseForeignToken(ref Ref, ofOwner uint64) {
	e := ho.core.tasks.get(ref)
	if e == nil || e.current == nil {
		return
	}
	for i := range slices.Backward(ho.core.effects) {
		x := &ho.core.effects[i]
		if x.Kind == Assign && x.Ref == ref {
			ho.core.assignments.replaceToken(e.current, ForeignToken(ofOwner))
			x.Token = e.current.token
			return
		}
	}
}

// RestoreForeign adds a foreign task that a worker has got before this balancer's restart. The task waits for the claim
// of that worker, as after a broken stream. It has no payload, and is never refused, since it already runs.
func (ho *Handovers) RestoreForeign(now time.Time, t *task.Task, ofOwner uint64, worker *Registration) Ref {
	s := ho.core
	e := s.addEntry(now, t, s.function(t.Function), t.Bytes())
	e.attempt, e.due = t.Foreign, now
	s.counts.bytes += e.bytes
	past := s.recordPast(e, pastAttempt{
		token: ForeignToken(ofOwner), attempt: int(t.Foreign), worker: worker.WorkerID, principal: worker.Principal,
		began: now, lastHeard: now, lossNoticed: now, lost: true, notBlamed: true, predates: true,
	})
	e.awaitedAttempt = e.pastIndex(past)
	until := now.Add(max(s.opt.ClaimWindow, s.opt.ReconnectWindow))
	s.waitFor(e, task.WaitWorker, until)
	s.sessions.disconnected.add(worker.WorkerID, e.ref, until)
	return e.ref
}
