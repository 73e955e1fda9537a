package balance

import "reparto/internal/core/task"

// The State holds no output. It only says which attempt may send some, and records in a task that it
// has.

// OutputSource is an assignment that sends output.
type OutputSource struct {
	TaskID  string
	Attempt int32
	// First says that the task had no output before.
	First bool
	// HasSaves is task.Task.HasSaves.
	HasSaves bool
	// Life is that of the task. Only AcceptOutput sets it.
	Life task.Life
}

// AcceptOutput reports whether a session's token is that of the running attempt of a durable task. If
// so, it marks the task as having output.
func (s *State) AcceptOutput(ses *Session, token uint64) (OutputSource, bool) {
	e := s.running(ses, token)
	if e == nil || e.d == nil || e.d.unsent {
		return OutputSource{}, false
	}
	from := OutputSource{
		TaskID: e.task.ID, Attempt: e.current.attempt, First: !e.task.HasOutput, HasSaves: e.task.HasSaves,
		Life: e.task.Run().Life,
	}
	if from.First {
		e.task.HasOutput = true
		s.Writes.touch(e)
	}
	return from, true
}

// AcceptOutputEnd is like AcceptOutput for a result, which may come late or through another balancer:
// its token must be that of the last attempt of an unfinished durable task.
func (s *State) AcceptOutputEnd(r *Result) (OutputSource, bool) {
	e := s.tasks.byID[r.TaskID]
	if e == nil || e.d == nil || e.state.Terminal() || len(e.d.attempts) == 0 {
		return OutputSource{}, false
	}
	last := &e.d.attempts[len(e.d.attempts)-1]
	if last.Token != r.Token {
		return OutputSource{}, false
	}
	first := !e.task.HasOutput
	e.task.HasOutput = true
	s.Writes.touch(e) // a late failure changes nothing else, and only a record ends the stream
	return OutputSource{TaskID: e.task.ID, Attempt: int32(last.Number), First: first, HasSaves: e.task.HasSaves}, true
}

// ForeignOutput returns the waiter of a running foreign task whose owner takes its output. For any
// other token, it returns the zero Waiter.
func (s *State) ForeignOutput(ses *Session, token uint64) Waiter {
	if e := s.running(ses, token); e != nil && e.foreign() && e.task.HasOutput {
		return e.waiter
	}
	return Waiter{}
}

// CallerTakesOutput reports whether the caller of a submitted task streams, or the owner of a foreign task takes its
// output. It returns false if the task is not in the tables.
func (s *State) CallerTakesOutput(ref Ref) bool {
	e := s.tasks.get(ref)
	return e != nil && (e.task.Stream != task.NoStream || e.foreign() && e.task.HasOutput)
}

// running returns the task whose running attempt the session holds under a token, or nil.
func (s *State) running(ses *Session, token uint64) *entry {
	if a := s.assignments.find(ses, token); a != nil && a.entry != nil && a.entry.current == a {
		return a.entry
	}
	return nil
}

// OvertakenOutput reports whether a result has just made its task succeed although a later attempt had
// begun. The stream then ends with items of the wrong attempt, and lacks the last ones of the right one.
// The source has the number after the last attempt, under which readers learn what they lack.
func (s *State) OvertakenOutput(r *Result) (OutputSource, bool) {
	e := s.tasks.byID[r.TaskID]
	if !e.isUnsettled() || e.state != task.Succeeded || !e.d.changed || r.Failure != nil {
		return OutputSource{}, false
	}
	won := e.completion.outcome.Attempt
	if won >= int(e.attempt) || e.findPast(r.Token, won) == nil {
		return OutputSource{}, false
	}
	first := !e.task.HasOutput
	e.task.HasOutput = true
	return OutputSource{TaskID: e.task.ID, Attempt: e.attempt + 1, First: first}, true
}
