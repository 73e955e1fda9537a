package memory

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// Notes returns the selected notes of each task that has some, in ascending order of their names.
func (s *Store) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	found := map[string][]task.Note{}
	for i, id := range q.TaskIDs {
		size := 0
		for _, name := range slices.Sorted(maps.Keys(s.notes[id])) {
			if name >= q.FromOf(i) && (q.Before == "" || name < q.Before) && !q.Full(size) {
				size += len(name) + len(s.notes[id][name])
				found[id] = append(found[id], task.Note{Name: name, Body: bytes.Clone(s.notes[id][name])})
			}
		}
	}
	return found, nil
}

// setNotes sets and deletes the notes of a change. The caller holds s.mu.
func (s *Store) setNotes(c *task.Change) {
	id := c.Key()
	for _, n := range c.Notes {
		s.link(id, n)
		if s.notes[id] == nil {
			s.notes[id] = map[string][]byte{}
		}
		if s.notes[id][n.Name] = bytes.Clone(n.Body); len(n.Body) == 0 {
			delete(s.notes[id], n.Name)
		}
	}
}
