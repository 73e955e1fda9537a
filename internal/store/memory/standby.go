package memory

import (
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// Standby copies the shared content, like a standby that receives nothing from now on. promote
// replaces the content with the copy; call it at most once. Each Store that has written or taken a
// node journal in between then fails with task.ErrWentBack.
func (s *Store) Standby() (promote func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	copied := s.clone()
	writes := map[*Store]uint64{}
	for _, other := range s.stores {
		writes[other] = other.writes
	}
	return func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		lost := map[*Store]bool{}
		for id, j := range s.journals {
			if copied.journals[id] == nil { // the numbers of journals have no gaps
				copied.journals[id] = &journal{JournalInfo: j.JournalInfo}
			}
			lost[j.holder] = lost[j.holder] || j.holder != copied.journals[id].holder
		}
		for _, other := range s.stores {
			if other.fenced == nil && (lost[other] || other.writes > writes[other]) {
				other.fenced = task.ErrWentBack
			}
			other.notify(func(i *inbox) { i.settingsChanged = true })
		}
		s.tasks, s.ids, s.cold, s.notes, s.edges = copied.tasks, copied.ids, copied.cold, copied.notes, copied.edges
		s.settings, s.journals, s.originals = copied.settings, copied.journals, copied.originals
	}
}

// clone returns a copy that shares only what is never modified. The caller holds c.mu.
func (c *content) clone() *content {
	copied := &content{
		tasks: maps.Clone(c.tasks), ids: slices.Clone(c.ids), cold: maps.Clone(c.cold), settings: maps.Clone(c.settings),
		notes: map[string][]task.Note{}, edges: map[string]map[string]task.Edge{}, journals: map[uint32]*journal{},
		originals: maps.Clone(c.originals),
	}
	for id, notes := range c.notes {
		copied.notes[id] = slices.Clone(notes)
	}
	for id, edges := range c.edges {
		copied.edges[id] = maps.Clone(edges)
	}
	for id, j := range c.journals {
		copied.journals[id] = new(*j)
		copied.journals[id].mail = slices.Clone(j.mail)
	}
	return copied
}

// TakeBack adopts the node journals that an ended process of the same name still holds, as a store in
// PostgreSQL does when it is opened.
func (s *Store) TakeBack() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, j := range s.journals {
		if h := j.holder; h != nil && h.disconnected && h.Name == s.Name {
			s.take(j)
		}
	}
}
