package dispatch

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"reparto/internal/core/task"
)

// LimitsUpdate returns the new limits of a function, which must be valid. It may be called several times, also under
// the dispatcher's lock, and must not modify the lists of present.
type LimitsUpdate func(present task.FunctionLimits) (task.FunctionLimits, error)

// limitsChange is one change of the stored limits of a function.
type limitsChange struct {
	d        *Dispatcher
	function string
	update   LimitsUpdate
}

// derive returns the limits that replace present, or why they can't. The caller holds d.mu.
func (c limitsChange) derive(present task.FunctionLimits) (task.FunctionLimits, error) {
	d := c.d
	if _, inFile := d.limits.file[c.function]; inFile {
		return present, ErrLimitsInFile
	}
	if d.health.err != nil {
		return present, &StoreError{d.health.err}
	}
	l, err := c.update(present)
	if err != nil {
		return present, err
	}
	if l.Lined() && !present.Lined() && d.state.Pager.HasCold(c.function) {
		return present, ErrColdBacklog
	}
	return l, nil
}

// inMemory changes the limits that this balancer has in memory, and then overwrites those in the store.
func (c limitsChange) inMemory(ctx context.Context) (task.FunctionLimits, error) {
	d := c.d
	d.mu.Lock()
	was := d.limits.stored[c.function]
	l, refusal := c.derive(was)
	changes, err := l.Changes(c.function)
	if refusal != nil || err != nil {
		d.mu.Unlock()
		return was, cmp.Or(refusal, err)
	}
	d.putLimits(c.function, l)
	if d.opt.Store == nil {
		d.mu.Unlock()
		return l, nil
	}
	d.committer.addSetting(changes[0])
	g := d.committer.addSetting(changes[1])
	d.mu.Unlock()

	if err := g.await(ctx); err != nil {
		return l, err
	}
	err = cmp.Or(g.refusal(changes[0].Key()), g.refusal(changes[1].Key()))
	if err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		if now := d.limits.stored[c.function]; now.Equal(&l) { // else a later call has replaced them
			d.putLimits(c.function, was)
		}
	}
	return l, err
}

// inStore changes the limits in a shared store, and then applies them. The copy in memory may lack the latest change
// of another balancer.
func (c limitsChange) inStore(ctx context.Context) (task.FunctionLimits, error) {
	// A group has one verdict for each setting, so this balancer swaps one at a time.
	if err := c.d.limits.swapping.Acquire(ctx, 1); err != nil {
		return task.FunctionLimits{}, err
	}
	defer c.d.limits.swapping.Release(1)
	for {
		l, err := c.swap(ctx)
		if err == nil {
			return l, c.d.RefreshSettings(ctx)
		}
		if !errors.Is(err, ErrChanged) {
			return l, err
		}
	}
}

// swap makes one attempt. It returns ErrChanged if another change has come first.
func (c limitsChange) swap(ctx context.Context) (l task.FunctionLimits, _ error) {
	d := c.d
	stored, err := d.ReadSettings(ctx, task.LimitSettings(c.function))
	if err != nil {
		return l, err
	}
	all, invalid := task.StoredLimits(stored)
	if err := invalid[c.function]; err != nil {
		problem := fmt.Sprintf("the stored limits are invalid (%v); replace all of them", err)
		return l, &task.InvalidError{Field: "limits", Problem: problem}
	}
	d.mu.Lock()
	l, err = c.derive(all[c.function])
	d.mu.Unlock()
	if err != nil {
		return l, err
	}
	change, err := l.Replacing(c.function, stored)
	if err != nil {
		return l, err
	}
	return l, d.writeSwap(ctx, change)
}
