package waits

import (
	"context"
	"errors"
	"maps"
	"slices"

	"reparto/internal/core/task"
)

// addParents adds to needs the parent of each finished child whose outcome it may still ask for, and of
// which it has no copy. See Needs for ignore.
func addParents(ctx context.Context, from Index, tasks []task.Record, ignore func(*task.Record) bool, needs map[string]*task.Record) error {
	children := map[string][]*task.Record{}
	for i := range tasks {
		if p := tasks[i].Parent(); p != nil && !p.CleanUp {
			children[p.ID] = append(children[p.ID], &tasks[i])
		}
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(children)), readStep) {
		parents, err := from.Stored(ctx, ids)
		if err != nil {
			return err
		}
		for i := range parents {
			r := &parents[i]
			if r.State == task.Succeeded || r.State.Terminal() && ignore != nil && ignore(r) {
				continue
			}
			copies, err := copiesOf(ctx, from, r.ID)
			if err != nil {
				return err
			}
			for _, c := range children[r.ID] {
				if c.Parent().Is(r) && !c.Parent().LifeEnded(r.Run().Life.Number) && lacks(r, c, copies[c.ID]) {
					needs[c.ID] = r
				}
			}
		}
	}
	return nil
}

// lacks reports whether a parent needs more of its finished child than the copy, which may be zero. A
// retry of the parent starts a child again that has not succeeded.
func lacks(parent, child *task.Record, copied task.Input) bool {
	if child.State != task.Succeeded {
		return copied.State == task.None && !parent.State.Terminal()
	}
	return copied.State != task.Succeeded || copied.Blob != nil
}

// copiesOf returns the outcomes that a parent has of its children, by ID; none if its notes are damaged.
func copiesOf(ctx context.Context, from Reader, id string) (map[string]task.Input, error) {
	saves, err := ReadOutline(ctx, from, task.OutcomeNotes(id, 0, task.MaxSteps-1), 0)
	if err != nil && !errors.Is(err, task.ErrDamagedNotes) {
		return nil, err
	}
	copies := map[string]task.Input{}
	for _, in := range saves.Outcomes {
		copies[in.TaskID] = in
	}
	return copies, nil
}
