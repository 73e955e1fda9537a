package memory

import (
	"context"
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// Dependents returns the selected edges in their order.
func (s *Store) Dependents(ctx context.Context, q task.EdgeQuery) (edges []task.Edge, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, id := range q.Dependencies {
		for _, e := range slices.SortedFunc(maps.Values(s.edges[id]), task.Edge.Compare) {
			if len(edges) == q.Limit {
				return edges, nil
			}
			if e.Compare(q.After) > 0 {
				edges = append(edges, e)
			}
		}
	}
	return edges, nil
}

// link indexes a note of a task if it is that of a dependency. The caller holds s.mu.
func (s *Store) link(id string, n task.Note) {
	if e, is := n.Edge(id); is {
		if s.edges[e.Dependency] == nil {
			s.edges[e.Dependency] = map[string]task.Edge{}
		}
		s.edges[e.Dependency][id] = e
	}
}

// dropNotes deletes the notes of a task with their edges. The caller holds s.mu.
func (s *Store) dropNotes(id string) {
	for _, n := range s.notes[id] {
		if e, is := n.Edge(id); is {
			if delete(s.edges[e.Dependency], id); len(s.edges[e.Dependency]) == 0 {
				delete(s.edges, e.Dependency)
			}
		}
	}
	delete(s.notes, id)
}
