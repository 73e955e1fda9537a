package balance

import (
	"errors"
	"time"

	"reparto/internal/core/task"
)

// A foreign task belongs to another balancer, its owner, which has handed it over: see
// task.Task.Foreign. It never waits in a queue: a worker here gets it at once, or Submit
// returns ErrNoFreeSlot. Whatever ends its attempt ends the task here, and the owner
// decides what follows.

// ErrNoFreeSlot refuses a foreign task, because no worker can take it at once.
var ErrNoFreeSlot = errors.New("no worker here has a free slot for the task")

func (e *entry) foreign() bool { return e.task.Foreign > 0 }

// Stop asks the worker of a foreign task to stop. The task ends with the worker's answer,
// since its owner may still accept a late result; it ends at once if no worker has it.
func (s *State) Stop(now time.Time, ref Ref, reason string) {
	e := s.tasks.get(ref)
	switch {
	case e == nil || !e.foreign():
	case e.current != nil:
		s.sendCancel(now, e.current, reason)
	default:
		s.Cancel(now, ref, reason)
	}
}

// stopExpired is Stop for a running foreign task at its deadline. If the task ended now, its owner
// would give its place in the limits to another while the handler still runs.
func (s *State) stopExpired(now time.Time, e *entry) {
	s.sendCancel(now, e.current, task.CancelDeadline)
	s.tasks.timers.set(e, now.Add(time.Hour)) // nothing is due then, but each unfinished task has a timer
}

// ForwardSaves records that the owner of a foreign task takes the saves of its handler.
func (s *State) ForwardSaves(ref Ref) {
	if e := s.tasks.get(ref); e != nil {
		e.ownerSaves = true
	}
}

// ForeignSaves returns the waiter of a running task after ForwardSaves. For any other token, it returns
// the zero Waiter.
func (s *State) ForeignSaves(ses *Session, token uint64) Waiter {
	if e := s.running(ses, token); e != nil && e.ownerSaves {
		return e.waiter
	}
	return Waiter{}
}

func (s *State) countForeign(e *entry) {
	e.fn.totals.Foreign++
	s.measures.all.Foreign++
}

// loseForeign ends a foreign task that was lost with its worker.
func (s *State) loseForeign(now time.Time, e *entry, p *pastAttempt) {
	s.finish(now, e, task.Outcome{
		State: task.Failed, Attempt: p.attempt, WorkerID: p.worker, LossCounted: !p.notBlamed && s.countsAsLoss(e, p),
		Failure: &task.Failure{Reason: task.ReasonWorkerLost, Message: "worker " + p.worker + " was lost while it ran it", Retry: true},
	}, task.CancelSuperseded)
}
