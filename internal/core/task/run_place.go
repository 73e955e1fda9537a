package task

import "time"

// RunPlace is the place that a task keeps in its queue while it waits for children or signals, or that a child has
// got from its parent. It is zero for a task that is queued behind all others.
type RunPlace struct {
	// Since is when the task counts as queued, in nanoseconds since 1970 by the wall clock.
	Since int64
	// Waits counts the waits after which the task has continued from this place.
	Waits int32
}

// MaxPlaceWaits is for how many waits a RunPlace lasts. Runs that never end would otherwise starve all newer tasks.
const MaxPlaceWaits = 32

// InheritedPlace returns the place of a new child, whose parent has this priority and counts as queued since then.
//
// A detached child gets none, since a chain of them may never end. Nor does one with a lower priority: the age of
// the run would make up for that.
func (t *Task) InheritedPlace(p *Parent, parentPriority int, since time.Time) RunPlace {
	if p.Detached && !p.CleanUp || t.Priority > parentPriority {
		return RunPlace{}
	}
	return RunPlace{Since: since.UnixNano() - 1} // before the parent, which would otherwise wake for each child
}
