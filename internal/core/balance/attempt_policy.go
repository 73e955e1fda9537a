package balance

import (
	"slices"
	"time"

	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// Priorities, fair turns and limits choose a task first. The function's task.Balance then chooses among the free
// sessions, in package ring. This file gives the ring what it must know for that.

func (ses *Session) describe() ring.Worker {
	return ring.Worker{ID: ses.WorkerID, Used: ses.Slots - ses.free(), Slots: ses.Slots}
}

// request returns what the ring must know of a queued task. A retry goes without its key, which would lead it to the
// same worker again. A run that continues after a wait is no retry.
func (e *entry) request() ring.Request {
	key := e.task.Key
	isRetry := e.failed > 0 || e.returned > 0 || e.totalLost > 0
	if isRetry {
		key = ""
	}
	return ring.NewRequest(&e.task, e.size, e.kind(), key)
}

// firstKey returns the key of a new task for the ring. A foreign task may be a retry at its owner.
func firstKey(t *task.Task) string {
	if t.ForeignCounted > 1 {
		return ""
	}
	return t.Key
}

// offerFreedSlot lets a policy choose a session that was full until now, for a task that has waited for a limit.
// Otherwise the next task of a key at its limit would never return to a worker with one slot.
func (s *State) offerFreedSlot(now time.Time, ses *Session) {
	hasPolicy := func(f *function) bool { return f.ring.HasPolicy() }
	wasFull := !ses.available && ses.takesTasks() && ses.free() > 0
	if !wasFull || ses.remote() || !slices.ContainsFunc(s.pending.reopened, hasPolicy) {
		return
	}
	next := s.nextFor(now, ses) // the slot must not go to the policy if another function's task comes first
	if next != nil && hasPolicy(next.fn) && next.fn.ring.HasFree() {
		ses.setAvailable(true)
	}
}
