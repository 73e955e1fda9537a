package balance

import (
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// marks holds the changes of marks that must be written; see task.OrphanMark.
type marks struct {
	enabled   bool
	journal   uint32                 // of the tasks that name none
	pending   map[string]task.Change // by name
	unwritten int                    // changes since the last write that succeeded
}

// maxUnwrittenMarks bounds the marks of submitted tasks, which go on while the store fails.
const maxUnwrittenMarks = 10_000

// hasRoom reports whether a submitted task may get another mark.
func (m *marks) hasRoom() bool { return m.enabled && m.unwritten < maxUnwrittenMarks }

func (m *marks) put(c task.Change) {
	if !m.enabled {
		return
	}
	if m.pending == nil {
		m.pending = map[string]task.Change{}
	}
	m.unwritten += btoi(m.pending[c.Setting.Name].Setting == nil)
	m.pending[c.Setting.Name] = c
}

// KeepMarks reports that the caller stores the results of TakeMarks. journal is the balancer's own.
func (s *State) KeepMarks(journal uint32) { s.marks.enabled, s.marks.journal = true, journal }

// TakeMarks appends the changes of marks. Write them no later than the next Changes. They are sorted,
// so that balancers lock them in one order.
func (s *State) TakeMarks(changes []task.Change) []task.Change {
	if len(s.marks.pending) == 0 {
		return changes
	}
	for _, name := range slices.Sorted(maps.Keys(s.marks.pending)) {
		changes = append(changes, s.marks.pending[name])
	}
	s.marks.pending = nil
	s.overtaking.beginWrite()
	return changes
}

// PendingMark returns a mark that TakeMarks has yet to return, or nil.
func (s *State) PendingMark(name string) *task.Setting { return s.marks.pending[name].Setting }

// markStart records the first start of a rival. A bulk retry needs that once the task is gone.
func (s *State) markStart(now time.Time, r *rival) {
	e := r.entry
	if !s.marks.enabled || e.attempt > 1 || r.standing == reporting || e.d == nil && !s.marks.hasRoom() {
		return
	}
	s.marks.put(task.Change{Setting: task.StartOf(&e.task, s.newestSince(now, r), e.seq)})
}
