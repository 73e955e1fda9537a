package dispatch

import (
	"context"
	"maps"

	"reparto/internal/core/task"
	"reparto/internal/wire/portion"
)

// maxLookup is more than any caller asks for, so a lookup is one call of the store until one has timed out.
const maxLookup = 1 << 24

// lookups reads many things from the store by their names. After a timeout it asks for fewer at a time, so that a
// caller who tries again succeeds. Each call of the store has Options.StoreLimit. Errors are those of the store.
// Its methods may be called concurrently.
type lookups struct {
	store                          Store
	tasks, notes, edges, originals *portion.Size
}

func newLookups(o *Options) lookups {
	size := func() *portion.Size { return portion.NewSize(portion.LeastRows, maxLookup, o.StoreLimit) }
	return lookups{store: o.Store, tasks: size(), notes: size(), edges: size(), originals: size()}
}

// GetMany is described in StoredTasks. The tasks may be as of different moments.
func (l lookups) GetMany(ctx context.Context, ids []string) ([]task.Record, error) {
	return portion.Collect(ctx, l.tasks, ids, l.store.GetMany)
}

// Notes is described in StoredTasks.
func (l lookups) Notes(ctx context.Context, q task.NoteQuery) (all map[string][]task.Note, _ error) {
	from := 0
	err := portion.Each(ctx, l.notes, q.TaskIDs, func(ctx context.Context, ids []string) error {
		part := q
		part.TaskIDs = ids
		if q.FromEach != nil {
			part.FromEach = q.FromEach[from : from+len(ids)]
		}
		from += len(ids)
		found, err := l.store.Notes(ctx, part)
		all = union(all, found)
		return err
	})
	return all, err
}

// Dependents is described in StoredTasks.
func (l lookups) Dependents(ctx context.Context, q task.EdgeQuery) (all []task.Edge, _ error) {
	for wanted := q.Limit; ; q.After = all[len(all)-1] {
		var page []task.Edge
		err := l.edges.Do(ctx, func(ctx context.Context, size int) (_ int, err error) {
			q.Limit = min(wanted-len(all), size)
			page, err = l.store.Dependents(ctx, q)
			return portion.Amount(len(page), q.Limit, err), err
		})
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		if len(page) < q.Limit || len(all) >= wanted {
			return all, nil
		}
	}
}

// Originals is described in Store.
func (l lookups) Originals(ctx context.Context, hashes []string) (all map[string]task.Original, _ error) {
	err := portion.Each(ctx, l.originals, hashes, func(ctx context.Context, hashes []string) error {
		found, err := l.store.Originals(ctx, hashes)
		all = union(all, found)
		return err
	})
	return all, err
}

// union adds the entries of more to all, which may be nil.
func union[V any](all, more map[string]V) map[string]V {
	if all == nil {
		return more
	}
	maps.Copy(all, more)
	return all
}
