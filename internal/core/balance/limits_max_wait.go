package balance

import (
	"fmt"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// task.FunctionLimits.MaxWait ends only calls that no handler can have got, so their callers may repeat them. An
// assignment that was never sent, or that a peer has returned, is undone and does not count. One that a worker has
// given back does count, since its answer does not show whether the handler had begun. NOT_BEGUN does show that.

// hasMaxWait reports whether MaxWait applies to e.
func (e *entry) hasMaxWait() bool {
	return e.maxWait() > 0 && e.hasNeverBegun() && e.isCall()
}

// maxWait returns the MaxWait of e's function, or Options.RelayWait if that applies and is shorter; 0: none.
func (e *entry) maxWait() time.Duration {
	limit := e.fn.maxWait()
	if e.task.HasNoTimeLimit && (limit == 0 || e.fn.relayWait < limit) {
		return e.fn.relayWait
	}
	return limit
}

// maxWaitEnd returns when a call ends unless it has an attempt by then; zero unless it hasMaxWait.
func (e *entry) maxWaitEnd() time.Time {
	if !e.hasMaxWait() {
		return time.Time{}
	}
	return e.waitsSince().Add(e.maxWait())
}

// waitsSince returns when a call was first ready to run.
func (e *entry) waitsSince() time.Time {
	d := e.task.Durable
	if d == nil {
		return e.accepted
	}
	debounce := max(d.RunAt.Sub(e.enqueued()), 0)
	lastSubmitted := e.task.Deadline.Add(-d.TTL) // its caller may have repeated it under its ID
	return clock.Later(e.accepted.Add(debounce), lastSubmitted)
}

func (e *entry) waitedTooLong(now time.Time) bool {
	return e.hasMaxWait() && !e.maxWaitEnd().After(now)
}

// endLongWait ends a call that has waitedTooLong.
func (s *State) endLongWait(now time.Time, e *entry) {
	f, limit := e.fn, e.maxWait()
	isMaxWait := limit == f.maxWait()
	cure := "try again later"
	switch {
	case f.paused:
		cure = "the function is paused"
	case e.isTagged() && e.state == task.Queued:
		cure = e.whyTaggedWaits()
	case f.workersHavePaused():
		cure = "its workers have paused"
	case f.ring.Active() == 0:
		cure = "no worker offers the function"
	case e.lacksRelay():
		cure = f.relayProblem()
	}
	message := fmt.Sprintf("the call has not started within %v, the max-wait of function %s: %s", limit, f.name, cure)
	if !isMaxWait {
		message = fmt.Sprintf("the call of %s has not started within %v, the balancer's default timeout: %s",
			f.name, limit, cure)
	}
	failure := &task.Failure{Reason: task.ReasonTaskExpired, Message: message, Retry: isMaxWait}
	s.finish(now, e, task.Outcome{State: task.Expired, Failure: failure}, task.CancelDeadline)
}

// setMaxWaitTimers updates the timers of the waiting calls of f, after a change of its MaxWait.
func (s *State) setMaxWaitTimers(f *function) {
	if f.tasks == 0 {
		return
	}
	for _, e := range s.tasks.entries {
		if e != nil && e.fn == f && e.hasNeverBegun() && e.isCall() {
			s.setTimer(e)
		}
	}
}
