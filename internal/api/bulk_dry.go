package api

import (
	"context"
	"errors"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/waits"
)

// dryRetry finds what a bulk retry would do. It reads the dependencies of each task once. Its methods
// must not be called concurrently.
type dryRetry struct {
	retrier   *retrier
	obstacles map[string]error          // by task ID; nil: its dependencies can be retried
	needs     map[string][]*task.Record // the failed dependencies, by task ID
}

func newDryRetry(r *retrier) dryRetry {
	return dryRetry{r, map[string]error{}, map[string][]*task.Record{}}
}

// listed is like retrier.listed, and changes no task.
func (d dryRetry) listed(ctx context.Context, t *task.Record) (bool, error) {
	err := d.obstacle(ctx, t)
	if err == nil {
		d.note(t)
	} else if leavesOut(err) {
		d.retrier.refused.Add(1)
		return false, nil
	}
	return err == nil, err
}

// note counts a task and its failed dependencies as retried.
func (d dryRetry) note(t *task.Record) {
	d.retrier.note(t)
	failed := d.needs[t.ID]
	delete(d.needs, t.ID)
	for _, dependency := range failed {
		d.note(dependency)
	}
}

// obstacle returns why the failed dependencies of a task, or theirs, can't be retried.
func (d dryRetry) obstacle(ctx context.Context, t *task.Record) error {
	if t.Damaged() {
		return dispatch.ErrDamaged
	}
	if t.IsStoredCall() { // a listing lacks its metadata
		_, err := d.retrier.backend.RetryTask(ctx, t.ID, dispatch.RetryOptions{DryRun: true})
		if errors.Is(err, task.ErrAuthorizationErased) {
			return err
		}
	}
	if err := d.retrier.mayRetryChild(ctx, t); err != nil {
		return err
	}
	if err, known := d.obstacles[t.ID]; known || t.Open() == 0 {
		return err
	}
	d.obstacles[t.ID] = waits.ErrCycle // if the search comes back to it
	failed, err := d.retrier.backend.FailedDependencies(ctx, t)
	for i := 0; i < len(failed) && err == nil; i++ {
		if _, err = d.retrier.mayRetry(ctx, failed[i]); err == nil {
			d.retrier.selection.noteDependency(ctx, failed[i])
			err = d.obstacle(ctx, failed[i])
		}
	}
	d.obstacles[t.ID], d.needs[t.ID] = err, failed
	return err
}
