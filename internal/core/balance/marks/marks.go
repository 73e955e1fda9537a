// Package marks holds the marks that a balancer has yet to write: small facts that must outlast a task; see
// task.OrphanMark. It also answers which stored tasks a mark has overtaken.
package marks

import (
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// Queue holds the changes of marks until they are written. The zero Queue drops all marks.
//
//	q.Enable(journal)
//	changes = q.Take(changes)   // before each write; after a failed one, the caller writes them again
//	q.Written()
type Queue struct {
	enabled   bool
	journal   uint32                 // the balancer's own
	pending   map[string]task.Change // since the last Take, by name
	unwritten int                    // how many changes were put since the last write that succeeded

	overtaking
}

// maxUnwritten bounds the marks of submitted tasks, which go on while the store fails.
const maxUnwritten = 10_000

// Enable reports that the caller stores the results of Take. journal is the balancer's own.
func (q *Queue) Enable(journal uint32) { q.enabled, q.journal = true, journal }

// Enabled reports whether marks are stored.
func (q *Queue) Enabled() bool { return q.enabled }

// Journal returns the argument of Enable.
func (q *Queue) Journal() uint32 { return q.journal }

// HasRoom reports whether a submitted task may get another mark.
func (q *Queue) HasRoom() bool { return q.enabled && q.unwritten < maxUnwritten }

// Set adds or replaces a mark.
func (q *Queue) Set(mark *task.Setting) { q.put(task.Change{Setting: mark}) }

// Unset deletes a mark.
func (q *Queue) Unset(mark *task.Setting) { q.put(task.Change{Setting: mark, Unset: true}) }

func (q *Queue) put(c task.Change) {
	if !q.enabled {
		return
	}
	if q.pending == nil {
		q.pending = map[string]task.Change{}
	}
	if _, replaces := q.pending[c.Setting.Name]; !replaces {
		q.unwritten++
	}
	q.pending[c.Setting.Name] = c
}

// Changed reports whether Take has something to return.
func (q *Queue) Changed() bool { return len(q.pending) > 0 }

// Pending returns a mark that Take has yet to return, or nil.
func (q *Queue) Pending(name string) *task.Setting { return q.pending[name].Setting }

// Unwritten returns how many changes take memory, here or with the caller.
func (q *Queue) Unwritten() int { return q.unwritten }

// Take appends the changes. Write them no later than the tasks that have changed meanwhile. They are
// sorted, so that balancers lock them in one order.
func (q *Queue) Take(changes []task.Change) []task.Change {
	if len(q.pending) == 0 {
		return changes
	}
	for _, name := range slices.Sorted(maps.Keys(q.pending)) {
		changes = append(changes, q.pending[name])
	}
	q.pending = nil
	q.beginWrite()
	return changes
}

// Written reports that the store has all changes that Take has returned.
func (q *Queue) Written() {
	q.unwritten = len(q.pending)
	q.writing = nil
}
