package dispatch

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
)

// A finished task stays in the store while a dependent or its parent needs it; see waits.Needs. Once its retention
// has passed, only its dependents see it.

const (
	// copyPause times copyLooks is how long Needs waits for a waiting task to copy an outcome.
	copyPause, copyLooks = 50 * time.Millisecond, 20
	// needRecheck is how long the retention takes a need for granted, for up to maxKnownNeeds tasks.
	needRecheck, maxKnownNeeds = time.Minute, 100_000
)

// Waiters returns, by the ID of each of the tasks, a dependent or the parent that accept accepts. A store without the
// index knows of no dependents.
func (d *Dispatcher) Waiters(
	ctx context.Context, tasks []task.Record, accept func(*task.Record) bool,
) (map[string]*task.Record, error) {
	waiters, err := waits.Waiters(ctx, retained{d}, tasks, accept)
	if errors.Is(err, task.ErrNoEdges) {
		return waiters, nil
	}
	return waiters, err
}

// Needs returns, by ID, a task that needs each of the finished tasks that must not be deleted. Finished
// dependents that ignore accepts don't count. A store without the index knows of no dependents.
func (d *Dispatcher) Needs(ctx context.Context, tasks []task.Record, ignore func(*task.Record) bool) (map[string]*task.Record, error) {
	for look := 1; ; look++ {
		needs, err := waits.Needs(ctx, retained{d}, tasks, false, ignore)
		if errors.Is(err, task.ErrNoEdges) {
			return needs, nil
		}
		copying := false
		for _, r := range needs {
			copying = copying || r.Waiting() || r.AwaitsChildren()
		}
		if err != nil || !copying || look == copyLooks {
			return needs, err
		}
		select {
		case <-time.After(copyPause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// knownNeeds holds the tasks past their retention that were found to be needed.
type knownNeeds struct {
	ids   map[string]struct{}
	since time.Time
}

// unneeded returns the tasks of a page of the retention index that no dependent needs.
func (d *Dispatcher) unneeded(ctx context.Context, page []task.Record, known *knownNeeds) []task.Record {
	if time.Since(known.since) >= needRecheck || len(known.ids) > maxKnownNeeds {
		known.ids, known.since = map[string]struct{}{}, time.Now()
	}
	page = slices.DeleteFunc(page, func(r task.Record) bool { _, needed := known.ids[r.ID]; return needed })
	var needs, ancestors map[string]*task.Record
	err := retained{d}.completeChildren(ctx, page)
	if err == nil {
		ancestors, err = retained{d}.retainingAncestors(ctx, pointersTo(page)...)
		page = slices.DeleteFunc(page, func(r task.Record) bool { return ancestors[r.ID] != nil })
	}
	for id := range ancestors {
		known.ids[id] = struct{}{}
	}
	if err == nil {
		needs, err = waits.Needs(ctx, retained{d}, page, true, nil)
	}
	if err != nil && !errors.Is(err, task.ErrNoEdges) {
		return slices.DeleteFunc(page, func(r task.Record) bool { return r.State == task.Succeeded || task.IsChildID(r.ID) }) // until the next walk
	}
	for id := range needs {
		known.ids[id] = struct{}{}
	}
	return slices.DeleteFunc(page, func(r task.Record) bool { return needs[r.ID] != nil })
}

// completeChildren gives the children in a page of the retention index their parents.
func (r retained) completeChildren(ctx context.Context, page []task.Record) error {
	places := map[string]int{}
	for i := range page {
		if task.IsChildID(page[i].ID) {
			places[page[i].ID] = i
		}
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(places)), lookStep) {
		found, err := r.d.lookups.GetMany(ctx, ids)
		if err != nil {
			return err
		}
		for i := range found {
			page[places[found[i].ID]].Durable = found[i].Durable
		}
	}
	return nil
}

// Cancelled returns the tasks that are cancelled because of the given ones; see waits.Cancelled.
func (d *Dispatcher) Cancelled(ctx context.Context, roots []task.Record, most int) ([]waits.Dependent, error) {
	return waits.Cancelled(ctx, retained{d}, roots, most)
}

// listDependents is ListTasks for a query with After.
func (d *Dispatcher) listDependents(ctx context.Context, q *task.Query) (page []task.Record, next string, err error) {
	return waits.List(ctx, retained{d}, q, func(r *task.Record) (bool, error) {
		if q.Worker == "" && len(q.Metadata) == 0 {
			return q.Matches(r), nil
		}
		whole, err := d.get(ctx, r.ID)
		return whole != nil && q.Matches(whole) && q.MatchesMetadata(whole.Metadata), err
	})
}

func (r retained) Dependents(ctx context.Context, q task.EdgeQuery) ([]task.Edge, error) {
	if r.d.opt.Store == nil {
		return nil, nil
	}
	edges, err := r.d.lookups.Dependents(ctx, q)
	if err != nil && !errors.Is(err, task.ErrNoEdges) {
		return nil, &StoreError{err}
	}
	return edges, err
}

func (r retained) Stored(ctx context.Context, ids []string) ([]task.Record, error) {
	found, err := r.d.lookups.GetMany(ctx, ids)
	if err != nil {
		return nil, &StoreError{err}
	}
	return r.withoutGone(ctx, found)
}

// awaitedInLine reports whether a finished task must return to its old place in its line. At the
// end of the line, it could stand behind a task that waits for it, through any keys and functions.
func (r retained) awaitedInLine(ctx context.Context, t *task.Record) (bool, error) {
	if r.d.LineKind(t.Function) == task.NoLine {
		return false, nil
	}
	awaited, err := waits.MayBeAwaited(ctx, r, t)
	if errors.Is(err, task.ErrNoEdges) {
		err = nil
	}
	return awaited, err
}

// repairable is like retained, but also sees a task that has succeeded after its retention has passed.
type repairable struct{ holder }

func (r repairable) Look(ctx context.Context, ids []string) ([]waits.Sighting, error) {
	return r.d.lookKept(ctx, ids, task.RetryableStates)
}
