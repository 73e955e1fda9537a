package balance

import (
	"fmt"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// The default time to live is meant for a task that nothing runs, not for a run that works or waits on purpose. So it
// counts from the handler's last save, or from the end of its wait, up to Options.MaxTTL in each task.Life. A time to
// live that the caller has set never moves, since it may bound a loop.
//
// A worker stops its handler at the deadline of the assignment, so a save moves the deadline only when its attempt ends.

// latestDeadline returns how far the deadline of e may move.
func (s *State) latestDeadline(now time.Time, e *entry) time.Time {
	if !e.task.Durable.DefaultTTL {
		return e.task.Deadline
	}
	since := s.mayRunSince(now, e)
	if began := e.task.Run().Life.Began; !began.IsZero() {
		since = s.Clock.FactTime(now, began)
	}
	return clock.Later(since.Add(s.opt.MaxTTL), e.task.Deadline)
}

// outlastDeadline is for a task whose deadline has come. It reports whether that has moved.
func (s *State) outlastDeadline(now time.Time, e *entry) bool {
	return s.outlastAttempt(now, e) || s.outlastChildren(now, e) || s.outlastDependencies(now, e) ||
		s.Resumes.outlast(now, e)
}

// outlastWait moves the deadline of e beyond a wait that ends at this time, as far as it may.
func (s *State) outlastWait(now time.Time, e *entry, end time.Time) {
	renewed := clock.Sooner(end.Add(e.task.Durable.TTL), s.latestDeadline(now, e))
	e.task.Deadline = clock.Later(e.task.Deadline, renewed)
}

// outlastPause is outlastWait for the backoff or the snooze of any task. These are no progress, and the deadline ends
// a loop of them. So only one that could never fit moves it.
func (s *State) outlastPause(now time.Time, e *entry, end time.Time) {
	if e.d != nil && end.Sub(now) >= e.task.Durable.TTL {
		s.outlastWait(now, e, end)
	}
}

// worthRenewing reports whether a default time to live that counted from this time would end much later.
func (e *entry) worthRenewing(from time.Time) bool {
	d := e.task.Durable
	return d.DefaultTTL && from.Add(d.TTL-d.TTL/16).After(e.task.Deadline)
}

// noteProgress is for each save.
func (v Saver) noteProgress(run *task.Run) {
	if v.e.worthRenewing(v.now) {
		run.Progressed = v.s.Clock.At(v.now).UnixMilli()
	}
}

// outlastProgress lets the time to live count from the last save. It reports whether that has moved the deadline,
// and into the future. The caller sets the timer.
func (s *State) outlastProgress(now time.Time, e *entry) bool {
	if !e.inRun() || e.task.Durable.Run.Progressed == 0 {
		return false
	}
	before, run := e.task.Deadline, e.task.Run()
	s.outlastWait(now, e, s.Clock.FactTime(now, time.UnixMilli(run.Progressed)))
	run.Progressed = 0
	e.task.SetRun(run)
	s.Writes.touch(e)
	return e.task.Deadline.After(clock.Later(before, now))
}

// renewed is the message of an attempt that was stopped at a deadline which its saves have moved.
const renewed = "its time to live was renewed, and the next attempt continues"

// outlastAttempt is outlastChildren for a task whose last attempt has saved something, and may still run.
func (s *State) outlastAttempt(now time.Time, e *entry) bool {
	if !s.outlastProgress(now, e) {
		return false
	}
	switch a := e.current; {
	case a == nil, e.awaitsHandler():
		s.setTimer(e)
	case e.runsExclusively() && !e.unsent():
		s.learnFromStop(now, e, task.CancelDeadline)
		s.awaitHandler(now, e, pastRenewal)
	default:
		s.stopAttempt(now, e, task.CancelDeadline)
		s.continueAtOnce(now, e, a.token, renewed)
	}
	return true
}

// outlastChildren is for a task whose deadline has come. It reports whether that has moved, because the task is
// suspended for children. These have deadlines of their own, which may move too.
func (s *State) outlastChildren(now time.Time, e *entry) bool {
	if !e.waitsFor.Has(task.WaitChildren) || !s.latestDeadline(now, e).After(now) {
		return false
	}
	s.Dormancy.watch(e) // a child whose record is damaged leaves no mark
	s.outlastWait(now, e, now)
	if e.waitsFor.Has(task.WaitSleep) {
		s.waitFor(e, e.waitsFor, e.due)
	} else {
		s.waitFor(e, e.waitsFor, e.task.Deadline)
	}
	return true
}

// outlastDependencies is outlastChildren for a task that waits for its dependencies.
func (s *State) outlastDependencies(now time.Time, e *entry) bool {
	if !e.waitsForTasks() || e.task.IsCleanUp() || !s.latestDeadline(now, e).After(now) {
		return false
	}
	s.outlastWait(now, e, now)
	s.Writes.touch(e)
	s.setTimer(e)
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
		remedy = "raise --max-ttl, or begin again between shorter waits"
	}
	return fmt.Sprintf("the task expires at %s, before the end of %s: %s",
		expires.Add(s.Clock.Ahead()).UTC().Format(time.RFC3339), what, remedy)
}
