package memory

import (
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// Reserve reserves the journals of this Store for the next one of the same name; see task.JournalInfo.Reserved. The
// next Beat stores the reservation, and so does Release.
func (s *Store) Reserve() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reserves = true
}

// TakeReserved adopts the node journals that an ended process of the same name has reserved, as a store in PostgreSQL
// does when it is opened. Call it before the first Beat. New tasks then go to the oldest of these journals.
func (s *Store) TakeReserved() {
	s.mu.Lock()
	defer s.mu.Unlock()
	fresh := s.journals[s.journal.ID]
	for _, id := range slices.Sorted(maps.Keys(s.journals)) {
		j := s.journals[id]
		if !j.isReservedFor(s.Name) {
			continue
		}
		s.take(j)
		if !fresh.dropped {
			fresh.dropped, fresh.holder = true, nil
			s.journal = j.Journal
		}
	}
}

func (j *journal) isReservedFor(name string) bool {
	if j.holder != nil {
		return j.Reserved && j.holder.disconnected && j.holder.Name == name
	}
	return j.Reserved && j.HolderName == name
}

// hasRunning reports whether a node journal has a running task. The caller holds s.mu.
func (s *Store) hasRunning(journal uint32) bool {
	for _, r := range s.tasks {
		if r.Journal.ID == journal && r.State == task.Running {
			return true
		}
	}
	return false
}
