package dispatch

import (
	"context"
	"slices"

	"reparto/internal/core/task"
)

// DeleteTask deletes a finished task that ListTasks has returned, and blocks until that is on
// disk. It returns ErrNotFinished if the task has been retried since, by any balancer, and
// ErrTaskNotFound if it is gone. After a *StoreError or the end of ctx, the task may still be
// deleted.
func (d *Dispatcher) DeleteTask(ctx context.Context, listed *task.Record) error {
	r, err := d.get(ctx, listed.ID)
	switch {
	case err != nil:
		return err
	case r == nil:
		return ErrTaskNotFound
	case !r.State.Terminal() || !r.Finished.Equal(listed.Finished):
		return ErrNotFinished
	}
	g, err := d.queueDeletion(r)
	if err != nil {
		return err
	}
	if err := d.await(ctx, g); err != nil {
		return err
	}
	if _, refused := g.undeletable[r.ID]; refused {
		return &RefusedError{"it can't be deleted; the balancer's log has the reason"}
	}
	left, err := d.get(ctx, r.ID)
	if err == nil && left != nil && left.Enqueued.Equal(r.Enqueued) { // another balancer has revived it
		return ErrNotFinished
	}
	return err
}

// queueDeletion adds the deletion of a task to the next write, and returns its group.
func (d *Dispatcher) queueDeletion(r *task.Record) (*group, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.storeErr != nil {
		return nil, &StoreError{d.storeErr}
	}
	if d.retrying[r.ID] > 0 || !d.state.MayForget(r.ID) {
		return nil, ErrNotFinished
	}
	d.extraChanges = append(d.extraChanges, task.Change{Forget: r.ID, Was: r.State})
	return d.join(), nil
}

// beginRetry protects a task from DeleteTask until endRetry. It returns false if the task is
// being deleted. A retry does not write the payload again, so a deletion between its read and
// its write would leave a queued task without a payload.
func (d *Dispatcher) beginRetry(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.ContainsFunc(d.extraChanges, func(c task.Change) bool { return c.Forget == id && c.Was.Terminal() }) {
		return false
	}
	if d.retrying == nil {
		d.retrying = map[string]int{}
	}
	d.retrying[id]++
	return true
}

func (d *Dispatcher) endRetry(id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.retrying[id]--; d.retrying[id] == 0 {
		delete(d.retrying, id)
	}
}
