package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Presence returns how many unfinished tasks a function has, and how many worker sessions can run the function.
func (s *State) Presence(name string) (tasks, sessions int) {
	if f := s.functions[name]; f != nil {
		return f.tasks, f.ring.Len()
	}
	return 0, 0
}

// SubmitToHome is like Submit, for a durable task whose function has its home here: this balancer manages all durable
// tasks of that function for the whole cluster. No other balancer could accept the task, so SubmitToHome accepts it
// even after Shutdown. The task is stored in the given node journal (a balancer's share of the shared store).
func (s *State) SubmitToHome(now time.Time, t *task.Task, journal uint32) (_ Ref, joined bool, _ error) {
	draining := s.draining
	s.draining = false
	ref, joined, err := s.Submit(now, t)
	s.draining = draining
	if err == nil && !joined {
		s.SetJournal(ref, journal)
	}
	return ref, joined, err
}

// SetJournal chooses the node journal (a balancer's share of the shared store) to which a durable task is written. Call
// it right after the task was submitted or retried, before Changes and Take collect the pending writes and messages.
func (s *State) SetJournal(ref Ref, journal uint32) {
	e := s.tasks.get(ref)
	if e == nil {
		return
	}
	e.d.journal = task.Journal{ID: journal}
	if e.current == nil || !e.current.session.remote() {
		return
	}
	// The task is already assigned to a peer (another balancer), and the unsent assignment still names the old journal
	// in its Origin. Correct that. If this balancer dies, the peer uses Origin to find the balancer that has taken the
	// task over. With the old journal, the peer could report to the wrong balancer, which would cancel the task as
	// unknown.
	for i := len(s.effects) - 1; i >= 0; i-- {
		x := &s.effects[i]
		if x.Kind == Assign && x.Ref == ref {
			x.Task.Origin = x.Session.originOf(e)
			return
		}
	}
}

// NumberCallback queues a stored callback task that has no sequence number yet. The task gets the next number, which
// orders it after all tasks in memory, and the next write stores that number. NumberCallback returns false if the task
// is in memory already.
func (s *State) NumberCallback(now time.Time, stored *task.Record) bool {
	r := *stored
	r.Seq = s.tasks.nextSeq()
	if !s.AddCallback(now, &r) {
		return false
	}
	s.Writes.touch(s.tasks.byID[r.ID])
	return true
}

// Busy reports whether any task of the function is running. That includes an earlier attempt that may still run on its
// worker, for as long as the attempt counts against the function's concurrency limits.
func (s *State) Busy(name string) bool {
	f := s.functions[name]
	return f != nil && (f.running > 0 || f.queue.gate.Running() > 0)
}

// Disown drops the unfinished durable tasks of these functions from memory, after a different balancer has taken the
// functions over. None of the tasks may be running; see Busy. Callers that wait for the tasks get an outcome that is
// marked Revoked. Call SetShelves first, to update the counts of the tasks that are only on disk.
//
// Disown returns the tasks that had unwritten changes, which are now lost, as a map from task ID to function.
func (s *State) Disown(now time.Time, functions []string) (unwritten map[string]string) {
	unwritten = map[string]string{}
	for _, e := range s.tasks.entries {
		if e.isUnsettled() && !e.state.Terminal() && slices.Contains(functions, e.fn.name) {
			if e.d.changed {
				unwritten[e.task.ID] = e.fn.name
			}
			s.revoke(now, e)
		}
	}
	return unwritten
}
