package balance

import (
	"slices"

	"reparto/internal/core/task"
)

// ArrivalWatch notices the new tasks of a key under task.KeepLatest, which a search of the store that
// runs meanwhile can miss.
type ArrivalWatch struct {
	// Newer is set once there is such a task.
	Newer bool
	key   functionKey
}

type functionKey struct {
	function string
	ownedKey
}

func functionKeyOf(t *task.Task) functionKey {
	return functionKey{t.Function, ownedKey{t.Owner, t.Key}}
}

type arrivalWatches map[functionKey][]*ArrivalWatch

// WatchArrivals watches the key of a task until EndWatch. No task outdates a callback.
func (s *State) WatchArrivals(t *task.Task) *ArrivalWatch {
	w := &ArrivalWatch{key: functionKeyOf(t)}
	if task.IsCallbackID(t.ID) {
		return w
	}
	if s.arrivals == nil {
		s.arrivals = arrivalWatches{}
	}
	s.arrivals[w.key] = append(s.arrivals[w.key], w)
	return w
}

// EndWatch ends a watch of WatchArrivals.
func (s *State) EndWatch(w *ArrivalWatch) {
	if rest := slices.DeleteFunc(s.arrivals[w.key], func(other *ArrivalWatch) bool { return other == w }); len(rest) > 0 {
		s.arrivals[w.key] = rest
	} else {
		delete(s.arrivals, w.key)
	}
}

// note is for a task that has just been accepted.
func (all arrivalWatches) note(t *task.Task) {
	for _, w := range all[functionKeyOf(t)] {
		w.Newer = w.Newer || !task.IsCallbackID(t.ID)
	}
}

// NewerSubmitted reports whether a finished task has a newer rival that is not durable.
func (s *State) NewerSubmitted(r *task.Record) bool {
	of := s.functions[r.Function].rivalryOf(r.Owner, r.Key)
	if of == nil {
		return false
	}
	n := of.lists[attended].newest
	return n != nil && n.entry.d == nil && !s.wall.wallTime(n.entry.accepted).Before(r.Enqueued)
}
