package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// A worker may declare that the retries of a function wait until the earlier handler has ended; see
// Registration.Exclusive. An attempt of such a task that runs out of time is overdue: its worker is asked to stop it,
// but it stays the current attempt until that worker answers or is lost. So its saves and its success count.
//
// The store has the task as RUNNING, and nothing else. After a restart or an adoption, the worker reclaims the attempt
// like any other, and the balancer counts its timeout anew.

// overdue says why an attempt that is still the current one was asked to stop.
type overdue uint8

const (
	notOverdue  overdue = iota
	timedOut            // any failure that follows counts as the attempt's timeout
	pastRenewal         // the deadline that its worker knows has passed, but its saves have moved the real one
)

// runsExclusively reports whether the next attempt of a running task must wait for the handler of the current one.
// A call never does, since its caller would wait too.
func (e *entry) runsExclusively() bool {
	return e.maySave() && slices.Contains(e.current.session.Exclusive, e.fn.name)
}

// awaitsHandler reports whether the current attempt is overdue. The owner of a foreign task decides that itself.
func (e *entry) awaitsHandler() bool {
	return e.current != nil && e.current.overdue != notOverdue && !e.foreign()
}

// awaitHandler makes the current attempt overdue.
func (s *State) awaitHandler(now time.Time, e *entry, why overdue) {
	reason := task.CancelAttemptTimeout
	if why == pastRenewal {
		reason = task.CancelDeadline
	}
	e.current.overdue = why
	s.askToStop(now, e.current, reason)
	s.setTimer(e)
}
