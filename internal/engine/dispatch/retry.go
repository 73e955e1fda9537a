package dispatch

import (
	"context"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// RetryTask queues a FAILED, CANCELLED or EXPIRED task again and returns it once that is
// on disk. In any other state it returns ErrNotFinished. A task with a callback may be refused
// with a *QueueFullError.
func (d *Dispatcher) RetryTask(ctx context.Context, id string) (*task.Record, error) {
	return d.retry(ctx, id, false)
}

// RetryUnlessOutdated is RetryTask for a task that the caller has not named. It returns ErrOutdated
// if the task is Outdated at the moment when it would be queued.
func (d *Dispatcher) RetryUnlessOutdated(ctx context.Context, id string) (*task.Record, error) {
	return d.retry(ctx, id, true)
}

func (d *Dispatcher) retry(ctx context.Context, id string, unlessOutdated bool) (*task.Record, error) {
	if !d.beginRetry(id) {
		return nil, ErrTaskNotFound
	}
	defer d.endRetry(id)
	if _, ok := d.find(id); ok {
		r, err := d.Task(ctx, id)
		if err != nil || !r.State.Terminal() {
			return nil, orError(err, ErrNotFinished)
		}
	}
	r, err := d.stored(ctx, id)
	if err != nil {
		return nil, err
	}
	if r.State != task.Failed && r.State != task.Cancelled && r.State != task.Expired {
		return nil, ErrNotFinished
	}
	if !unlessOutdated {
		return d.revive(ctx, r, &balance.ArrivalWatch{})
	}
	newer := newerTasks{d}
	arrivals, stop := newer.watch(r)
	defer stop()
	if err := newer.ruleOut(ctx, r); err != nil {
		return nil, err
	}
	return d.revive(ctx, r, arrivals)
}

// revive queues a finished task again, unless the watch has noticed a newer one.
func (d *Dispatcher) revive(ctx context.Context, r *task.Record, arrivals *balance.ArrivalWatch) (*task.Record, error) {
	id, revive := r.ID, d.state.Revive
	if awaited, err := (retained{d}).awaitedInLine(ctx, r); err != nil {
		return nil, err
	} else if awaited {
		revive = d.state.ReviveInPlace
	}
	d.mu.Lock()
	if d.health.err != nil {
		defer d.mu.Unlock()
		return nil, &StoreError{d.health.err}
	}
	if d.lapsedLocked(r) { // it may be deleted at any moment
		d.mu.Unlock()
		return nil, ErrTaskNotFound
	}
	home, hasHome := d.Homes()[r.Function]
	if hasHome && !home.Here {
		d.mu.Unlock()
		return nil, ErrNotHome
	}
	if arrivals.Newer {
		d.mu.Unlock()
		return nil, ErrOutdated
	}
	if err := d.state.MayRevive(r); err != nil {
		d.mu.Unlock()
		return nil, err
	}
	d.state.ForgetKept(id)
	delete(d.committer.unrecorded, id)
	if !d.state.Knows(id) { // otherwise another call was faster
		now := d.now()
		d.state.SetJournal(revive(now, r), home.Journal)
		d.waits.Recheck([]string{id})
		if d.trails != nil {
			d.trails.follow(&r.Task, time.Now())
		}
		d.settle()
	}
	g := d.committer.join()
	d.mu.Unlock()
	if err := g.await(ctx); err != nil {
		return nil, err
	}
	return d.Task(ctx, id) // perhaps another balancer has revived it first
}
