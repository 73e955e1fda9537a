package balance

import "maps"

// Room is memory for the tables of a State. Allocating it takes tens of milliseconds if
// there are very many tasks, so the State gets it from a caller that blocks nothing
// meanwhile.
type Room struct {
	timers  []timer
	entries []*entry
	byID    map[string]*entry // may be nil
}

// RoomSize is how many tasks and how many IDs fit into a Room.
type RoomSize struct{ Tasks, IDs int }

// maxMovedIDs is how many IDs Use moves to a larger map, which takes about a millisecond.
const maxMovedIDs = 5000

// NewRoom allocates a Room.
func NewRoom(size RoomSize) *Room {
	r := &Room{timers: make([]timer, size.Tasks), entries: make([]*entry, size.Tasks)}
	clear(r.timers) // so that the system provides the memory now
	clear(r.entries)
	if size.IDs > 0 {
		r.byID = make(map[string]*entry, size.IDs)
	}
	return r
}

// Needs returns the size of the Room that is needed before n tasks are added. It is zero if
// they fit into the present one.
func (s *State) Needs(n int) (size RoomSize) {
	if s.cold.enabled { // the others become cold
		n = min(n, s.window())
	}
	has := max(len(s.tasks.timers.heap), len(s.tasks.entries))
	if n <= 0 || has+n <= min(cap(s.tasks.timers.heap), cap(s.tasks.entries)) {
		return size
	}
	if size.Tasks = 2*has + n + n/8; len(s.tasks.byID) <= maxMovedIDs {
		size.IDs = len(s.tasks.byID) + n
	}
	return size
}

// Use moves the tables into r, unless they have outgrown it since.
func (s *State) Use(r *Room) {
	if t := &s.tasks.timers; len(t.heap) < len(r.timers) {
		t.heap = r.timers[:copy(r.timers, t.heap)]
	}
	if len(s.tasks.entries) < len(r.entries) {
		s.tasks.entries = r.entries[:copy(r.entries, s.tasks.entries)]
	}
	if r.byID != nil && len(s.tasks.byID) <= maxMovedIDs {
		maps.Copy(r.byID, s.tasks.byID)
		s.tasks.byID = r.byID
	}
}
