package postgres

import (
	"context"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres/pgedges"
)

// Dependents returns the selected edges in their order, or task.ErrNoEdges until the tables have
// version 4 and the index is complete.
func (s *Store) Dependents(ctx context.Context, q task.EdgeQuery) (edges []task.Edge, err error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	linked := false
	err = retryBroken(ctx, s.reads, func() (err error) {
		if linked, err = s.hasEdges(ctx, s.reads); linked {
			edges, err = pgedges.Read(ctx, s.reads, q)
		}
		return err
	})
	if err == nil && !linked {
		return nil, task.ErrNoEdges
	}
	return edges, s.explain(ctx, "read dependents", err)
}

// hasEdges reports whether the index of dependents is complete, which another process may have done.
func (s *Store) hasEdges(ctx context.Context, db pgedges.DB) (bool, error) {
	if s.linked.Load() {
		return true, nil
	}
	ready, err := pgedges.Ready(ctx, db)
	s.linked.CompareAndSwap(false, ready)
	return ready, err
}
