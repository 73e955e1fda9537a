package waits

import (
	"context"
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
// waits for its outcome, or one that may still run and has no copy of its result. anyOwner is for
// records without their owners. Finished dependents that ignore accepts don't count.
func Needs(ctx context.Context, from Index, tasks []task.Record, anyOwner bool, ignore func(*task.Record) bool) (map[string]*task.Record, error) {
	ids, byID, needs := make([]string, len(tasks)), map[string]*task.Record{}, map[string]*task.Record{}
	for i := range tasks {
		ids[i], byID[tasks[i].ID] = tasks[i].ID, &tasks[i]
	}
	return needs, eachDependent(ctx, from, ids, func(r *task.Record, edges []task.Edge) error {
		edges = slices.DeleteFunc(edges, func(e task.Edge) bool {
			d := byID[e.Dependency]
			return needs[d.ID] != nil || !anyOwner && d.Owner != r.Owner || d.State != task.Succeeded && !r.Waiting()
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
			if in.State == task.None || byID[e.Dependency].State == task.Succeeded && (in.State != task.Succeeded || in.Blob != nil) {
				needs[e.Dependency] = r
			}
		}
		return err
	})
}

// inputsOf returns the dependencies of a task; none if it was deleted or replaced meanwhile, or if its
// notes are damaged.
func inputsOf(ctx context.Context, from Reader, r *task.Record) ([]task.Input, error) {
	notes, err := from.Notes(ctx, task.DependencyNotes(r.ID))
	inputs, _ := task.ParseInputs(notes[r.ID], r.After().Count)
	return inputs, err
}
