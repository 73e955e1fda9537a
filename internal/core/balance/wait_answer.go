package balance

import (
	"time"

	"reparto/internal/core/task"
)

// A manual task has task.WaitAnswer until it ends, so it is never queued. It may be cold
// like a delayed task, and has its place in a line and among keep-latest candidates. An answer is an attempt that
// begins and ends at once, and uses neither a slot nor a rate.

// Answer ends a manual task, or returns a *task.EarlyAnswerError. It does nothing if the task has
// finished, or is not the one that the answer describes.
func (s *State) Answer(now time.Time, ref Ref, a *task.Answer) error {
	e := s.tasks.get(ref)
	if e == nil || e.state.Terminal() || !e.task.Manual() || e.task.Function != a.Function ||
		int(e.attempt)+1 != a.Attempt {
		return nil
	}
	defer s.assignReopened(now)
	switch {
	case s.overdue(now, e):
		return nil
	case e.waitsFor.Has(task.WaitDependencies):
		return &task.EarlyAnswerError{WaitsFor: "its dependencies"}
	case e.waitsFor.Has(task.WaitTurn):
		return &task.EarlyAnswerError{WaitsFor: "an earlier task of its key"}
	case e.waitsFor.Has(task.WaitDelay) && e.due.After(now):
		return &task.EarlyAnswerError{WaitsFor: "its time, " + e.due.Add(s.Clock.Ahead()).UTC().Format(time.RFC3339)}
	}
	s.KeepLatest.join(now, e)
	s.KeepLatest.started(now, e)
	e.attempt++
	e.d.addAttempt(task.Attempt{
		Number: a.Attempt, Principal: a.Principal, Started: s.Clock.At(now), Ended: s.Clock.At(now), Failure: a.Failure,
	})
	o := task.Outcome{State: task.Succeeded, Attempt: a.Attempt, Result: a.Result, Failure: a.Failure}
	o.JSONString = a.JSONString
	if a.Failure != nil {
		o.State = task.Failed
		e.failed++
	}
	s.finish(now, e, o, "")
	return nil
}
