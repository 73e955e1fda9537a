package ledger

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// End returns when a wait has ended, or the zero time if it is not over at this time of the wall clock; see ORDER in
// worker.proto. A wait for an unknown name is not over.
func (l *Ledger) End(w *task.Suspend, wall time.Time) time.Time {
	switch signal, found := l.OldestUnread(w.Signals); {
	case found:
		return l.Sent(signal)
	case len(w.Signals) > 0 && l.inbox.closed:
		return wall
	case w.SleepName != "":
		return l.SleepEnd(w.SleepName, wall)
	}
	var ends []time.Time
	for _, name := range w.Children {
		if index, known := l.byName[name]; known && l.names[index].State != task.None {
			ends = append(ends, l.names[index].Ended)
		}
	}
	switch {
	case len(ends) == 0:
	case w.Any:
		return slices.MinFunc(ends, time.Time.Compare)
	case len(ends) == len(w.Children):
		return slices.MaxFunc(ends, time.Time.Compare)
	}
	return time.Time{}
}

// SleepEnd is End for a sleep.
func (l *Ledger) SleepEnd(name string, wall time.Time) time.Time {
	if index, known := l.byName[name]; known {
		if n := &l.names[index]; n.Kind == task.Sleep && !n.Restart && !n.Ended.After(wall) {
			return n.Ended
		}
	}
	return time.Time{}
}

// MoveBackoffs lets the backoffs of steps that are not over at the time wall end after a delay. It returns after how
// long the task must continue, which is sooner if another sleep ends first.
func (l *Ledger) MoveBackoffs(wall time.Time, delay time.Duration) (continues time.Duration) {
	end, continues := wall.Add(delay), delay
	for i := range l.names {
		n := &l.names[i]
		switch {
		case n.Kind != task.Sleep || !n.Ended.After(wall):
		case task.BackoffStep(n.Name) == "":
			continues = min(continues, n.Ended.Sub(wall))
		default:
			n.Took = max(n.Took+end.Sub(n.Ended), 0)
			n.Ended = end
			l.notes.Add(n.Note(i))
		}
	}
	return continues
}
