package balance

import (
	"slices"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// debounces reports whether a durable task of f waits for newer ones, and replaces older ones. A
// callback does neither, because each reports another outcome; nor does a task with dependencies,
// because it could replace these.
func (f *function) debounces(t *task.Task) bool {
	return f.lined() && f.queue.limits.KeyDebounce > 0 && t.Durable != nil && !task.IsCallbackID(t.ID) &&
		t.After() == nil
}

// joinLine adds a new task to the end of its line, before it gets its first state. A debounce
// becomes the task's delay, unless its own is longer; a time to live begins after it, but a
// fixed deadline stays.
func (s *State) joinLine(now time.Time, e *entry) {
	m := e.fn.lines.add(now, e)
	if !e.fn.debounces(&e.task) {
		return
	}
	l := e.fn.queue.limits
	due := now.Add(min(l.KeyDebounce, m.since.Add(l.LongestDebounce()).Sub(now)))
	if own := clock.Later(now, e.task.Durable.RunAt.Add(-s.Clock.Ahead())); due.After(own) {
		d := *e.task.Durable // the original is shared
		d.RunAt = due.Add(s.Clock.Ahead())
		d.Delayed = true
		e.task.Durable = &d
		if !d.FixedDeadline && !d.Submitted {
			e.task.Deadline = e.task.Deadline.Add(due.Sub(own))
		}
	}
}

// replaces reports whether the debounce of m ends another member of its line.
func (m *member) replaces(old *member) bool {
	return compareMembers(old, m) < 0 && old.entry.unassigned() && old.entry.unstarted() &&
		m.entry.mayReplace(old.entry, false)
}

// replaceUnstarted cancels the tasks before e in its line that have never started, if it may.
//
// They leave the line at once, and e is queued before they leave the queue. So the key keeps its
// turn, and traffic that replaces a task faster than the workers come to it can't starve the key.
func (s *State) replaceUnstarted(now time.Time, e *entry) {
	m := e.member()
	if m == nil || e.state.Terminal() {
		return
	}
	older := slices.DeleteFunc(slices.SortedFunc(m.ahead, compareMembers),
		func(o *member) bool { return !m.replaces(o) })
	if len(older) == 0 {
		return
	}
	s.deferAssigning()
	for _, o := range older {
		if o.entry.state == task.Queued && !e.due.After(now) {
			e.rank = min(e.rank, o.entry.rank)
			e.keepsPlace = true
		}
		e.fn.lines.remove(o)
	}
	s.stepUp(now, m.line.members[0].entry)
	s.Pager.refillLine(m.line.shelf()) // of an earlier strict order
	for _, o := range older {
		s.cancelReplaced(now, o.entry, e.task.ID)
	}
	s.assignDeferred(now)
}
