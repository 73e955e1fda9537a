package memory

import (
	"bytes"
	"context"
	"maps"

	"reparto/internal/core/task"
)

// Contents returns the payloads and metadata of tasks, up to about maxBytes.
func (s *Store) Contents(ctx context.Context, ids []string, maxBytes int) (found []task.Content, err error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	for _, id := range ids {
		if r := s.tasks[id]; r != nil && maxBytes > 0 {
			found = append(found, task.Content{ID: id, Payload: bytes.Clone(r.Payload), Metadata: maps.Clone(r.Metadata)})
			maxBytes -= found[len(found)-1].Bytes()
		}
	}
	return found, nil
}

// Previews returns the task.Preview of each stored task among ids.
func (s *Store) Previews(ctx context.Context, ids []string) (map[string][]byte, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	s.mu.RLock()
	defer s.mu.RUnlock()
	found := make(map[string][]byte, len(ids))
	for _, id := range ids {
		if r := s.tasks[id]; r != nil {
			found[id] = task.Preview(r.Payload)
		}
	}
	return found, nil
}
