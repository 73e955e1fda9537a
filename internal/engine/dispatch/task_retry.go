package dispatch

import (
	"context"
	"slices"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// RetryOptions are those of RetryTask. The zero value is a plain retry.
type RetryOptions struct {
	// UnlessOutdated is for a task that the caller has not named. The retry fails with ErrOutdated if the task is
	// Outdated at the moment when it would be queued.
	UnlessOutdated bool
	task.Retry
	// Limits are checked against the same record and saves from which the task is queued.
	Limits task.RetryLimits
	// Delay keeps the task from its queue for so long, or until it is rescheduled.
	Delay time.Duration
	// DryRun only checks the task's state and the options above, and returns the task as it is.
	DryRun bool
	// RepeatedCall is the repeat of a stored call for which that is queued again. Without it, the retry of a call that
	// came with an authorization fails with task.ErrAuthorizationErased.
	RepeatedCall *task.Task
}

// RetryTask queues a FAILED, CANCELLED or EXPIRED task again and returns it once that is
// on disk. In any other state it returns ErrNotFinished. A task with a callback may be refused
// with a *QueueFullError. A *task.StepError refuses an unknown name, or a retry that clean-ups forbid.
func (d *Dispatcher) RetryTask(ctx context.Context, id string, opt RetryOptions) (*task.Record, error) {
	call := d.beginRetry(id)
	if call == nil {
		return nil, ErrTaskNotFound
	}
	defer d.endRetry(id, call)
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
	if r.Damaged() {
		return nil, ErrDamaged
	}
	if err := authorizeRetry(r, opt.RepeatedCall); err != nil {
		return nil, err
	}
	if call.rewind, err = (holder{d}).planRewind(ctx, r, opt); err != nil {
		return nil, err
	}
	if opt.DryRun {
		return r, newerTasks{d}.foresee(ctx, r, opt)
	}
	if opt.UnlessOutdated {
		newer := newerTasks{d}
		arrivals, stop := newer.watch(r)
		defer stop()
		if err := newer.ruleOut(ctx, r); err != nil {
			return nil, err
		}
		call.arrivals = arrivals
	}
	call.delay = opt.Delay
	return d.revive(ctx, r, call)
}

// revive queues a finished task again, unless something has overtaken the call since it read r.
func (d *Dispatcher) revive(ctx context.Context, r *task.Record, call *retryCall) (*task.Record, error) {
	id, revive := r.ID, d.state.Revive
	if awaited, err := (retained{d}).awaitedInLine(ctx, r); err != nil {
		return nil, err
	} else if awaited {
		revive = d.state.ReviveInPlace
	}
	retaining, err := retained{d}.retainingTask(ctx, r)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	if d.health.err != nil {
		defer d.mu.Unlock()
		return nil, &StoreError{d.health.err}
	}
	if retaining.State.Terminal() && d.lapsedLocked(retaining) { // it may be deleted at any moment
		d.mu.Unlock()
		return nil, ErrTaskNotFound
	}
	home, hasHome := d.Homes()[r.Function]
	if hasHome && !home.Here {
		d.mu.Unlock()
		return nil, ErrNotHome
	}
	if call.arrivals != nil && call.arrivals.Newer {
		d.mu.Unlock()
		return nil, ErrOutdated
	}
	if err := d.state.MayRevive(r); err != nil {
		d.mu.Unlock()
		return nil, err
	}
	if d.state.ForgetKept(id); !call.revived && !d.state.Knows(id) {
		for _, c := range d.committer.retrying[id] {
			c.revived = true
		}
		delete(d.committer.unrecorded, id)
		now := d.now()
		if call.rewind != nil {
			r.SetRun(call.rewind.Run)
		}
		r.ClearUnique() // another task may hold the value by now
		var ref balance.Ref
		if call.delay > 0 {
			ref = d.state.ReviveLater(now, func() balance.Ref { return revive(now, r) }, now.Add(call.delay))
		} else {
			ref = revive(now, r)
		}
		d.state.SetJournal(ref, home.Journal)
		if call.rewind != nil {
			d.runs.awaitChildren(ref, d.state.Rewind(now, ref, call.rewind))
		}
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

// retryCall is a retry in progress.
type retryCall struct {
	arrivals *balance.ArrivalWatch // nil unless newer tasks matter
	rewind   *task.Rewind          // nil for a plain retry
	delay    time.Duration
	// revived is set, under Dispatcher.mu, once any call has revived the task. It may have finished
	// again or gone cold since, so the record that this call has read must not be used.
	revived bool
}

// beginRetry protects a task from DeleteTask until endRetry. It returns nil if the task is
// being deleted. A retry does not write the payload again, so a deletion between its read and
// its write would leave a queued task without a payload.
func (d *Dispatcher) beginRetry(id string) *retryCall {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.committer.deletes(id) {
		return nil
	}
	if d.committer.retrying == nil {
		d.committer.retrying = map[string][]*retryCall{}
	}
	call := &retryCall{}
	d.committer.retrying[id] = append(d.committer.retrying[id], call)
	return call
}

func (d *Dispatcher) endRetry(id string, call *retryCall) {
	d.mu.Lock()
	defer d.mu.Unlock()
	calls := d.committer.retrying
	if calls[id] = slices.DeleteFunc(calls[id], func(c *retryCall) bool { return c == call }); len(calls[id]) == 0 {
		delete(calls, id)
	}
}
