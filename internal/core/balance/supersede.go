package balance

import (
	"time"

	"reparto/internal/core/task"
)

func (f *function) keepsLatest() bool {
	return f.queue.limits != nil && f.queue.limits.OnLimit == task.KeepLatest
}

// replaces reports whether e makes another task of its key unnecessary. Only a task that is on
// disk replaces durable ones, so that a crash can't lose both. A callback replaces none, because
// each reports another outcome.
func (e *entry) replaces(old *entry) bool {
	if e.placeholder() || old.placeholder() {
		return false
	}
	if old.seq >= e.seq || old.accepted.After(e.accepted) { // adopted tasks have another balancer's numbers
		return false
	}
	if e.d == nil {
		return old.d == nil
	}
	return e.d.stored != task.None && !task.IsCallbackID(e.task.ID)
}

// supersede applies task.KeepLatest or a debounce to a task that has begun to wait or to run.
func (s *State) supersede(now time.Time, e *entry) {
	if e.fn.keepsLatest() {
		s.cancelOlder(now, e)
	} else if e.fn.debounces(&e.task) {
		s.replaceUnstarted(now, e)
	}
}

// cancelOlder cancels the queued tasks that e replaces and, if it runs, those in their backoff.
func (s *State) cancelOlder(now time.Time, e *entry) {
	k := e.fn.queue.findKey(e.task.Owner, e.task.Key)
	if k == nil || e.foreign() || e.state != task.Queued && e.state != task.Running {
		return
	}
	if !s.pending.deferring { // else the end of one task could start the next that should end
		s.deferAssigning()
		defer s.assignDeferred(now)
	}
	if e.state == task.Running {
		s.cancelRetries(now, e)
	}
	for _, q := range k.each {
		for q.head != nil && e.replaces(q.head) {
			s.cancelReplaced(now, q.head, e.task.ID)
		}
	}
}

// assignDue is assignWaiting for a task that is queued after its delay or its backoff. A newer
// task that waits replaces it; otherwise the older one could run last.
func (s *State) assignDue(now time.Time, e *entry) {
	if e.fn.keepsLatest() && !e.parked() {
		for _, q := range e.key.each {
			for _, newer := range [...]*entry{q.head, q.tail, e.next} { // the head may be e, and the tail a callback
				if newer != nil && newer.replaces(e) {
					s.cancelReplaced(now, e, newer.task.ID)
					return
				}
			}
		}
		s.cancelOlder(now, e)
	}
	s.assignWaiting(now, e.fn)
}

func (s *State) cancelReplaced(now time.Time, e *entry, byID string) {
	e.fn.totals.Superseded++
	s.measures.all.Superseded++
	s.finish(now, e, task.Outcome{State: task.Cancelled, Attempt: int(e.attempt), Failure: &task.Failure{
		Reason: task.CancelSuperseded, Message: "the newer task " + byID + " of the same key has replaced it",
	}}, task.CancelSuperseded)
}
