package memory

import (
	"bytes"
	"context"
	"slices"
	"strings"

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
		from, _ := findNote(s.notes[id], q.FromOf(i))
		for _, n := range s.notes[id][from:] {
			if q.Before != "" && n.Name >= q.Before || q.Full(size) {
				break
			}
			size += len(n.Name) + len(n.Body)
			found[id] = append(found[id], task.Note{Name: n.Name, Body: bytes.Clone(n.Body)})
		}
	}
	return found, nil
}

// setNotes sets and deletes the notes of a change. The caller holds s.mu.
func (s *Store) setNotes(c *task.Change) {
	id := c.Key()
	for _, n := range c.Notes {
		s.link(id, n)
		notes := s.notes[id]
		n.Body = bytes.Clone(n.Body)
		switch i, found := findNote(notes, n.Name); {
		case len(n.Body) > 0 && found:
			notes[i] = n
		case len(n.Body) > 0:
			s.notes[id] = slices.Insert(notes, i, n)
		case found: // mostly the oldest, so the few before it move
			copy(notes[1:], notes[:i])
			notes[0], s.notes[id] = task.Note{}, notes[1:]
		}
	}
}

func findNote(notes []task.Note, name string) (i int, found bool) {
	return slices.BinarySearchFunc(notes, name, func(n task.Note, name string) int { return strings.Compare(n.Name, name) })
}
