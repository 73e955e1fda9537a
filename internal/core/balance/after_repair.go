package balance

import (
	"time"

	"reparto/internal/core/task"
)

// This file has what retries need of tasks that wait for others.

// keepWithFailure keeps a task that a failed or expired dependency has just cancelled for as long as
// a failure of its own, and as that dependency. So the graph can be retried while its failure is kept.
func (s *State) keepWithFailure(now time.Time, e *entry, end *task.Ending) {
	if end.Cause.State == task.Cancelled {
		return
	}
	e.completion.keptFor = max(e.task.Durable.KeptFor(task.Failed, s.opt.FailedRetention), end.KeptUntil.Sub(s.Wall(now)))
}

// retention returns how long the outcome of a durable task is kept.
func (s *State) retention(e *entry) time.Duration {
	return max(e.task.Durable.KeptFor(e.state, s.opt.FailedRetention), e.completion.keptFor)
}

// OutdatedInput is a dependency that was retried after its failure was copied.
type OutdatedInput struct {
	Index  int
	TaskID string
	Bytes  int // see task.Ending
}

// AwaitAgain opens dependencies of a task again, after Unassign has made it wait for a pause.
func (s *State) AwaitAgain(now time.Time, ref Ref, outdated []OutdatedInput) {
	e := s.tasks.get(ref)
	if e == nil || e.state != task.Scheduled || e.waitsForTasks() {
		return
	}
	w, a := &wait{}, *e.task.After()
	if old := s.waits.byEntry[e]; old != nil {
		w = old
	}
	for _, in := range outdated {
		w.notes, a.Bytes = append(w.notes, task.OpenNote(in.Index, in.TaskID)), max(a.Bytes-in.Bytes, 0)
	}
	a.Open = len(outdated)
	s.setAfter(e, a)
	s.countDependent(e, w)
	s.waitFor(e, task.WaitDependencies, now)
	s.effects = append(s.effects, Effect{Kind: Await, Ref: e.ref, TaskID: e.task.ID, Durable: true}) // the notes must be on disk
}

// Overtakes reports whether a task that waits for others is first in a line with a task that is not
// newer, as after a retry of that one. A cold one may be.
func (s *State) Overtakes(ref Ref) bool {
	e := s.tasks.get(ref)
	if e == nil || !e.waitsForTasks() {
		return false
	}
	m := e.member()
	if m == nil || m.index > 0 {
		return false
	}
	for _, o := range m.line.members[1:] {
		if !o.entry.accepted.After(e.accepted) {
			return true
		}
	}
	return m.line.shelf() != nil
}

// FirstBefore returns the ID of the first task in the line of one that waits behind it, or "".
func (s *State) FirstBefore(id string) string {
	if e := s.tasks.byID[id]; e.isUnsettled() && e.waitsFor.Has(task.WaitTurn) && e.member().index > 0 {
		return e.member().line.members[0].entry.task.ID
	}
	return ""
}

// Enqueued returns when a task was accepted, by the wall clock; zero if it is not in the tables.
func (s *State) Enqueued(ref Ref) time.Time {
	if e := s.tasks.get(ref); e != nil {
		return s.wall.wallTime(e.accepted)
	}
	return time.Time{}
}
