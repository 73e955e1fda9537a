package waits

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// Index is a Reader that also leads from tasks to their dependents.
type Index interface {
	Reader
	// Dependents is described in dispatch.StoredTasks.
	Dependents(ctx context.Context, q task.EdgeQuery) ([]task.Edge, error)
	// Stored returns those of the tasks whose retention has not passed, with the fields of a listing.
	Stored(ctx context.Context, ids []string) ([]task.Record, error)
}

// eachDependent calls use with each task that names some of the given ones, and with these edges. It
// may be called several times for one task.
func eachDependent(ctx context.Context, from Index, ids []string, use func(*task.Record, []task.Edge) error) error {
	for part := range slices.Chunk(slices.Compact(slices.Sorted(slices.Values(ids))), readStep) {
		for q := (task.EdgeQuery{Dependencies: part, Limit: readStep}); ; {
			edges, err := from.Dependents(ctx, q)
			if err == nil && len(edges) > 0 {
				err = useEdges(ctx, from, edges, use)
			}
			if err != nil {
				return err
			}
			if len(edges) < q.Limit {
				break
			}
			q.After = edges[len(edges)-1]
		}
	}
	return nil
}

func useEdges(ctx context.Context, from Index, edges []task.Edge, use func(*task.Record, []task.Edge) error) error {
	var ids []string
	of := map[string][]task.Edge{}
	for _, e := range edges {
		if of[e.Dependent] = append(of[e.Dependent], e); len(of[e.Dependent]) == 1 {
			ids = append(ids, e.Dependent)
		}
	}
	records, err := from.Stored(ctx, ids)
	for i := 0; i < len(records) && err == nil; i++ {
		r := &records[i]
		if own := slices.DeleteFunc(of[r.ID], func(e task.Edge) bool { return !e.Of(r) }); len(own) > 0 {
			err = use(r, own)
		}
	}
	return err
}

// Needs returns, for each of the finished tasks that must not be deleted, a task that needs it: one that
// waits for its outcome, or one that may still run and has no copy of it. anyOwner is for
// records without owners and outcomes. Finished dependents and parents that ignore accepts don't count.
func Needs(ctx context.Context, from Index, tasks []task.Record, anyOwner bool, ignore func(*task.Record) bool) (map[string]*task.Record, error) {
	ids, byID, needs := make([]string, len(tasks)), map[string]*task.Record{}, map[string]*task.Record{}
	for i := range tasks {
		ids[i], byID[tasks[i].ID] = tasks[i].ID, &tasks[i]
	}
	if err := addParents(ctx, from, tasks, ignore, needs); err != nil {
		return nil, err
	}
	return needs, eachDependent(ctx, from, ids, func(r *task.Record, edges []task.Edge) error {
		edges = slices.DeleteFunc(edges, func(e task.Edge) bool {
			d := byID[e.Dependency]
			return needs[d.ID] != nil || !anyOwner && d.Owner != r.Owner || d.State != task.Succeeded && r.State.Terminal()
		})
		if r.State == task.Succeeded || len(edges) == 0 || r.State.Terminal() && ignore != nil && ignore(r) {
			return nil
		}
		inputs, err := inputsOf(ctx, from, r)
		for _, e := range edges {
			if e.Index >= len(inputs) {
				continue
			}
			in := &inputs[e.Index]
			d := byID[e.Dependency]
			changed := in.State != d.State || !anyOwner && in.Failure != nil && in.Outdated(d)
			if changed && in.State != task.Succeeded || d.State == task.Succeeded && in.Blob != nil {
				needs[e.Dependency] = r
			}
		}
		return err
	})
}

// Waiters returns, by the ID of each of the tasks, a dependent or the parent that accept accepts.
func Waiters(
	ctx context.Context, from Index, tasks []task.Record, accept func(*task.Record) bool,
) (map[string]*task.Record, error) {
	var ids []string
	children := map[string][]string{} // by the ID of their parent
	for i := range tasks {
		ids = append(ids, tasks[i].ID)
		if p := tasks[i].Parent(); p != nil && !p.CleanUp {
			children[p.ID] = append(children[p.ID], tasks[i].ID)
		}
	}
	waiters := map[string]*task.Record{}
	for parentIDs := range slices.Chunk(slices.Sorted(maps.Keys(children)), readStep) {
		parents, err := from.Stored(ctx, parentIDs)
		if err != nil {
			return nil, err
		}
		for i := range parents {
			if !accept(&parents[i]) {
				continue
			}
			for _, id := range children[parents[i].ID] {
				waiters[id] = &parents[i]
			}
		}
	}
	return waiters, eachDependent(ctx, from, ids, func(r *task.Record, edges []task.Edge) error {
		if accept(r) {
			for _, e := range edges {
				waiters[e.Dependency] = r
			}
		}
		return nil
	})
}

// inputsOf returns the dependencies of a task; none if it was deleted or replaced meanwhile, or if its
// notes are damaged.
func inputsOf(ctx context.Context, from Reader, r *task.Record) ([]task.Input, error) {
	notes, err := from.Notes(ctx, task.DependencyNotes(r.ID))
	inputs, _ := task.ParseInputs(notes[r.ID], r.After().Count)
	return inputs, err
}

// maxPassed is how many finished tasks MayBeAwaited passes. The repair of a chain calls it for each task.
const maxPassed = 32

var errAwaited = errors.New("the search can end")

// MayBeAwaited reports whether an unfinished task depends on this one, directly or through tasks that
// can be retried. It also returns true if there are too many of these to search.
func MayBeAwaited(ctx context.Context, from Index, t *task.Record) (_ bool, err error) {
	passed := map[string]bool{}
	for level := []string{t.ID}; len(level) > 0 && err == nil; {
		ids := level
		level = nil
		err = eachDependent(ctx, from, ids, func(r *task.Record, _ []task.Edge) error {
			switch {
			case r.Owner != t.Owner || r.State == task.Succeeded || passed[r.ID]:
			case !r.State.Terminal() || len(passed) == maxPassed:
				return errAwaited
			default:
				passed[r.ID], level = true, append(level, r.ID)
			}
			return nil
		})
	}
	if errors.Is(err, errAwaited) {
		return true, nil
	}
	return false, err
}

// Cancelled returns up to most tasks that are cancelled because of the given ones, directly or through
// others, each after one of its dependencies. The search passes tasks that were retried already.
func Cancelled(ctx context.Context, from Index, roots []task.Record, most int) (found []Dependent, err error) {
	owners, root := map[string]string{}, map[string]string{}
	var level []string
	for i := range roots {
		owners[roots[i].ID], level = roots[i].Owner, append(level, roots[i].ID)
	}
	for len(level) > 0 && len(found) < most && err == nil {
		ids := level
		level = nil
		err = eachDependent(ctx, from, ids, func(r *task.Record, edges []task.Edge) error {
			_, reached := owners[r.ID]
			passes := r.Cause() != nil || !r.After().Always && !task.RetryableStates.Has(r.State)
			if !reached && passes && len(found) < most && owners[edges[0].Dependency] == r.Owner {
				root[r.ID] = cmp.Or(root[edges[0].Dependency], edges[0].Dependency)
				if owners[r.ID], level = r.Owner, append(level, r.ID); r.Cause() != nil {
					found = append(found, Dependent{r, root[r.ID]})
				}
			}
			return nil
		})
	}
	return found, err
}

// Dependent is a task that Cancelled has found.
type Dependent struct {
	*task.Record
	Root string // the ID of the task from which the search has reached it
}

// List returns a page of the dependents of q.After, as a store's List does for other queries. It reads
// all of them. accept checks the conditions of q.
func List(ctx context.Context, from Index, q *task.Query, accept func(*task.Record) (bool, error)) (page []task.Record, next string, err error) {
	limit := max(q.Limit, 1)
	trim := func() {
		slices.SortFunc(page, func(a, b task.Record) int { return cmp.Compare(q.Order.Position(&b), q.Order.Position(&a)) })
		if len(page) > limit {
			page, next = page[:limit], q.Order.Position(&page[limit-1])
		}
	}
	err = eachDependent(ctx, from, []string{q.After}, func(r *task.Record, _ []task.Edge) error {
		if q.Before != "" && q.Order.Position(r) >= q.Before {
			return nil
		}
		selected, err := accept(r)
		if selected {
			if page = append(page, *r); len(page) > 2*limit {
				trim()
			}
		}
		return err
	})
	trim()
	return page, next, err
}
