package balance

import (
	"time"

	"reparto/internal/core/task"
)

// snooze ends an attempt whose handler has put its task off. The task waits as for a retry, but no
// attempt has failed. o is its outcome if it would expire first.
func (s *State) snooze(now time.Time, e *entry, token uint64, o task.Outcome) {
	f := &task.Failure{Reason: task.ReasonSnoozed, Message: o.Failure.Message, Retry: true, RetryAfter: o.Failure.RetryAfter}
	e.ended(s.Wall(now), token, f)
	e.lossesSinceFailure, e.keepsPlace = 0, false
	wait, left := max(f.RetryAfter, firstPause), e.task.Deadline.Sub(now)
	switch {
	case wait >= left:
		o.Failure = e.tooLateForRetry(f, wait, left)
		s.finish(now, e, o, task.CancelSuperseded)
	case s.draining && e.d == nil:
		s.cancelForShutdown(now, e)
	default:
		s.schedule(e, now.Add(wait))
	}
}
