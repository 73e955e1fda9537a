package balance

import (
	"fmt"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// The default time to live is meant for a task that nothing runs, not for a run that waits on purpose. So a wait of
// the handler that passes such a deadline moves it, to the end of the wait plus that time to live, and up to
// Options.MaxTTL. A time to live that the caller has set never moves, since it may bound a loop.

// latestDeadline returns how far the deadline of e may move.
func (s *State) latestDeadline(now time.Time, e *entry) time.Time {
	if !e.task.Durable.DefaultTTL {
		return e.task.Deadline
	}
	return clock.Later(s.mayRunSince(now, e).Add(s.opt.MaxTTL), e.task.Deadline)
}

// outlastWait moves the deadline of e beyond a wait that ends at this time, as far as it may.
func (s *State) outlastWait(now time.Time, e *entry, end time.Time) {
	if !end.Before(e.task.Deadline) {
		e.task.Deadline = clock.Sooner(end.Add(e.task.Durable.TTL), s.latestDeadline(now, e))
	}
}

// outlastChildren is for a task whose deadline has come. It reports whether that has moved, because the task is
// suspended for children. These have deadlines of their own, which may move too.
func (s *State) outlastChildren(now time.Time, e *entry) bool {
	if !e.waitsFor.Has(task.WaitChildren) || !s.latestDeadline(now, e).After(now) {
		return false
	}
	s.outlastWait(now, e, now)
	if e.waitsFor.Has(task.WaitSleep) {
		s.waitFor(e, e.waitsFor, e.due)
	} else {
		s.waitFor(e, e.waitsFor, e.task.Deadline)
	}
	return true
}

// Warning returns a text for the worker's log if the task expires before the end of a wait, and otherwise an
// empty one. Of children, it knows only those in memory whose callers have set their times to live.
func (v Saver) Warning(w *HandlerWait) string {
	s, e := v.s, v.e
	expires, what := s.latestDeadline(v.now, e), ""
	if w.sleep != "" && !w.until.Before(expires) {
		what = fmt.Sprintf("the sleep %q", w.sleep)
	}
	for _, index := range w.Children {
		n := e.ledger().At(index)
		child := s.tasks.byID[n.ChildID]
		if n.Open() && child.isUnsettled() && !child.task.Durable.DefaultTTL && child.task.Deadline.After(expires) {
			what = fmt.Sprintf("the time to live of the child %q", n.Name)
		}
	}
	if what == "" {
		return ""
	}
	remedy := "give the task a longer time to live, or none"
	if e.task.Durable.DefaultTTL {
		remedy = "raise --max-ttl, or continue in a detached child"
	}
	return fmt.Sprintf("the task expires at %s, before the end of %s: %s",
		expires.Add(s.Clock.Ahead()).UTC().Format(time.RFC3339), what, remedy)
}
