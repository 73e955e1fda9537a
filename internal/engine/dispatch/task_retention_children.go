package dispatch

import (
	"context"
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// A finished task is normally deleted after its retention period. But an unsuccessful child task stays while its parent
// may still be retried, so that the retry can resume the child; see task.Record.KeepsChild. The parent may in turn stay
// for a retry of the grandparent, and so on. This chain ends at the child's retaining ancestor: the nearest ancestor
// that is unfinished or within its own retention period.

// retainingAncestors finds the tasks in `lapsed` that must stay in the store because a retry of an ancestor would need
// them. The result maps the ID of each such task to that ancestor. All given tasks must be past their own retention.
func (r retained) retainingAncestors(ctx context.Context, lapsed ...*task.Record) (map[string]*task.Record, error) {
	found := map[string]*task.Record{}
	reached := map[string]*task.Record{} // for each task's ID, how far the walk up its chain of parents has got
	for _, t := range lapsed {
		if t.Parent() != nil && task.RetryableStates.Has(t.State) {
			reached[t.ID] = t
		}
	}
	for level := 0; len(reached) > 0 && level <= task.MaxDepth; level++ {
		parents, err := r.parentsOf(ctx, reached)
		if err != nil {
			return nil, err
		}
		above := map[string]*task.Record{}
		for id, below := range reached {
			switch parent := parents[below.ParentID()]; {
			case parent == nil || !parent.KeepsChild(below):
			case !parent.State.Terminal() || !r.d.lapsed(parent):
				found[id] = parent
			case parent.Parent() != nil:
				above[id] = parent
			}
		}
		reached = above
	}
	return found, nil
}

// parentsOf reads the parents of the children from the store, and returns them by the parent's ID.
func (r retained) parentsOf(ctx context.Context, children map[string]*task.Record) (map[string]*task.Record, error) {
	parents := map[string]*task.Record{}
	for _, c := range children {
		parents[c.ParentID()] = nil
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(parents)), lookStep) {
		stored, err := r.d.lookups.GetMany(ctx, ids)
		if err != nil {
			return nil, &StoreError{err}
		}
		for i := range stored {
			parents[stored[i].ID] = &stored[i]
		}
	}
	return parents, nil
}

// retainingTask returns the task that keeps the finished task t in the store: t itself during its own retention, and
// afterwards an ancestor whose retry would need t. If there is no such task, the error is ErrTaskNotFound.
func (r retained) retainingTask(ctx context.Context, t *task.Record) (*task.Record, error) {
	if !r.d.lapsed(t) {
		return t, nil
	}
	found, err := r.retainingAncestors(ctx, t)
	if found[t.ID] == nil {
		return nil, orError(err, ErrTaskNotFound)
	}
	return found[t.ID], nil
}

// gone reports, by ID, which tasks count as deleted: their retention has passed, and no ancestor needs them for a
// retry. It overwrites the given slice.
func (r retained) gone(ctx context.Context, tasks []*task.Record) (map[string]bool, error) {
	r.d.mu.Lock()
	lapsed := slices.DeleteFunc(tasks, func(t *task.Record) bool { return !t.State.Terminal() || !r.d.lapsedLocked(t) })
	r.d.mu.Unlock()
	if len(lapsed) == 0 {
		return nil, nil
	}
	ancestors, err := r.retainingAncestors(ctx, lapsed...)
	ids := map[string]bool{}
	for _, t := range lapsed {
		ids[t.ID] = ancestors[t.ID] == nil
	}
	return ids, err
}

// withoutGone removes from a page of a listing the tasks whose retention has passed. It leaves in a child task that a
// retry of its parent, or of a higher ancestor, would still need.
func (r retained) withoutGone(ctx context.Context, page []task.Record) ([]task.Record, error) {
	gone, err := r.gone(ctx, pointersTo(page))
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(page, func(t task.Record) bool { return gone[t.ID] }), nil
}
