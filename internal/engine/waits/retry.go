package waits

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"reparto/internal/core/task"
)

// maxRetried is how many dependencies the retry of one task may retry.
const maxRetried = 10_000

// Errors of PlanRetry.
var (
	ErrTooManyToRetry = fmt.Errorf("more than %d of the task's dependencies would have to be retried; retry earlier tasks of its graph first", maxRetried)
	ErrCycle          = errors.New("the task's dependencies would wait for each other, since the id of a deleted one was used again; enqueue the graph with new ids")
)

// node is a task that must be retried.
type node struct {
	*task.Record
	dependents []*node
	open       int // its dependencies that are not in the plan yet
}

// PlanRetry returns the tasks that must be retried before a finished one: its open dependencies
// that did not succeed, and theirs. Each step depends only on earlier steps. The records have the
// fields of a listing. If a dependency is missing, the error is a *DependencyError.
func PlanRetry(ctx context.Context, from Reader, root *task.Record) (steps [][]*task.Record, err error) {
	nodes := map[string]*node{root.ID: {Record: root}}
	for found := []*node{nodes[root.ID]}; len(found) > 0; found = found[1:] {
		n := found[0]
		failed, err := FailedDependencies(ctx, from, n.Record)
		if err != nil {
			return nil, err
		}
		for _, r := range failed {
			if nodes[r.ID] == nil {
				nodes[r.ID] = &node{Record: r}
				found = append(found, nodes[r.ID])
			}
			nodes[r.ID].dependents = append(nodes[r.ID].dependents, n)
			n.open++
		}
		if len(nodes) > maxRetried+1 {
			return nil, ErrTooManyToRetry
		}
	}
	var ready []*node
	for _, n := range nodes {
		if n.open == 0 {
			ready = append(ready, n)
		}
	}
	for len(ready) > 0 && ready[0].Record != root { // all others lead to the root, so it comes last
		var step []*task.Record
		var next []*node
		for _, n := range ready {
			step = append(step, n.Record)
			for _, dependent := range n.dependents {
				if dependent.open--; dependent.open == 0 {
					next = append(next, dependent)
				}
			}
		}
		steps, ready = append(steps, step), next
	}
	if len(ready) == 0 {
		return nil, ErrCycle
	}
	return steps, nil
}

// FailedDependencies returns the open dependencies of a task that have ended without a result.
func FailedDependencies(ctx context.Context, from Reader, r *task.Record) (failed []*task.Record, err error) {
	if r.Open() == 0 || r.Damaged() {
		return nil, nil
	}
	notes, err := from.Notes(ctx, task.DependencyNotes(r.ID))
	if err != nil {
		return nil, err
	}
	if len(notes[r.ID]) == 0 { // it was deleted meanwhile
		return nil, &DependencyError{TaskID: r.ID}
	}
	inputs, _ := task.ParseInputs(notes[r.ID], r.After().Count) // if they are damaged, the retried task fails of that
	var open []string
	for i := range inputs {
		if inputs[i].State == task.None {
			open = append(open, inputs[i].TaskID)
		}
	}
	for ids := range slices.Chunk(open, readStep) {
		seen, err := from.Look(ctx, ids)
		if err != nil {
			return nil, err
		}
		for i, s := range seen {
			switch {
			case !s.Exists || s.Owner != r.Owner:
				if !r.After().Always {
					return nil, &DependencyError{TaskID: ids[i]}
				}
			case s.Stored != nil && s.Stored.State.Terminal() && s.Stored.State != task.Succeeded:
				failed = append(failed, s.Stored)
			}
		}
	}
	return failed, nil
}
