package dispatch

import (
	"context"
	"errors"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// PauseFunction stops the assignment of a function's tasks, or resumes it. It returns
// whether the function was paused before, once the change is on disk.
func (d *Dispatcher) PauseFunction(ctx context.Context, name string, paused bool) (was bool, err error) {
	d.mu.Lock()
	if d.health.err != nil {
		defer d.mu.Unlock()
		return false, &StoreError{d.health.err}
	}
	was = d.state.Pause(d.now(), name, paused)
	d.settle()
	// With a shared store, was may be out of date. Then the change must be written although
	// it seems to have no effect here.
	if d.opt.Store == nil || was == paused && !d.shared() {
		d.mu.Unlock()
		return was, nil
	}
	if was && !paused {
		d.committer.addSetting(resumeOf(name, time.Now()))
	}
	c := task.Change{Setting: &task.Setting{Kind: task.PausedFunction, Name: name}, Unset: !paused}
	g := d.committer.addSetting(c)
	d.mu.Unlock()
	if err := g.await(ctx); err != nil {
		return was, err
	}
	if err := g.refusal(c.Key()); err != nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.state.Pause(d.now(), name, was)
		d.settle()
		return was, err
	}
	return was, nil
}

func resumeOf(function string, at time.Time) task.Change {
	body, _ := at.UTC().MarshalText() // it fails only beyond the year 9999
	return task.Change{Setting: &task.Setting{Kind: task.ResumedFunction, Name: function, Body: body}}
}

// restoreResumes passes the stored times of resumes to the state.
func restoreResumes(to *balance.Resumes, now time.Time, settings []task.Setting) {
	for _, s := range settings {
		var at time.Time
		if s.Kind == task.ResumedFunction && at.UnmarshalText(s.Body) == nil {
			to.Set(now, s.Name, at)
		}
	}
}

// RefreshSettings applies the settings that other balancers have written to the store.
func (d *Dispatcher) RefreshSettings(ctx context.Context) error {
	for {
		before, err := d.writeSettings(ctx)
		if err != nil {
			return err
		}
		settings, err := d.opt.Store.Settings(ctx)
		if err != nil {
			return &StoreError{err}
		}
		if d.applySettings(settings, before) {
			return nil
		}
	}
}

// writeSettings waits until the settings that were changed here are in the store. It
// returns how many changes there have been.
func (d *Dispatcher) writeSettings(ctx context.Context) (changes int, err error) {
	d.mu.Lock()
	changes = d.committer.settingChanges
	if !d.committer.hasSetting() {
		d.mu.Unlock()
		return changes, nil
	}
	g := d.committer.join()
	d.mu.Unlock()
	return changes, g.await(ctx)
}

// applySettings applies all settings of the store. It returns false if one was changed
// here since they were read, or if another call has applied settings that may be newer.
func (d *Dispatcher) applySettings(settings []task.Setting, before int) bool {
	paused := map[string]bool{}
	for _, s := range settings {
		if s.Kind == task.PausedFunction {
			paused[s.Name] = true
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.committer.settingChanges != before {
		return false
	}
	d.committer.settingChanges++
	d.applyStoredLimits(settings)
	now := d.now()
	restoreResumes(&d.state.Resumes, now, settings)
	for _, name := range d.state.Paused() {
		if !paused[name] {
			d.state.Pause(now, name, false)
		}
		delete(paused, name)
	}
	for name := range paused {
		d.state.Pause(now, name, true)
	}
	d.settle()
	return true
}

// ErrChanged means that a setting does not have the body that a task.Swap expects.
var ErrChanged = errors.New("the setting has changed")

// SwapSetting applies a swap, and returns once that is on disk. It returns ErrChanged or a
// *RefusedError if the store has not applied it. After a *StoreError or ctx's error, the swap
// may still take effect.
func (d *Dispatcher) SwapSetting(ctx context.Context, s *task.Swap) error {
	return d.writeSwap(ctx, task.Change{Swap: s})
}

// writeSwap is SwapSetting for a change that has only swaps.
func (d *Dispatcher) writeSwap(ctx context.Context, c task.Change) error {
	d.mu.Lock()
	if err := d.storeProblem(); err != nil {
		d.mu.Unlock()
		return err
	}
	d.committer.add(c)
	g := d.committer.join()
	d.mu.Unlock()
	if err := g.await(ctx); err != nil {
		return err
	}
	if err := g.refusal(c.Key()); err != ErrIDConflict {
		return err
	}
	return ErrChanged
}

// ReadSettings returns stored settings, ordered by name, or a *StoreError. It fails while
// writes fail: the store may then have swaps that are about to be undone.
func (d *Dispatcher) ReadSettings(ctx context.Context, r task.SettingRange) ([]task.Setting, error) {
	d.mu.Lock()
	err := d.storeProblem()
	d.mu.Unlock()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, d.opt.StoreLimit)
	defer cancel()
	page, err := d.opt.Store.ReadSettings(ctx, r)
	if err != nil {
		return nil, &StoreError{err}
	}
	return page, nil
}

// storeProblem returns why the store can't be written to, or nil. The caller holds d.mu.
func (d *Dispatcher) storeProblem() error {
	switch {
	case d.opt.Store == nil:
		return &StoreError{errNoStore}
	case d.health.err != nil:
		return &StoreError{d.health.err}
	}
	return nil
}

// StoredStates returns the states of those among the tasks that the store has, or a
// *StoreError. ids must not contain duplicates.
func (d *Dispatcher) StoredStates(ctx context.Context, ids []string) (map[string]task.State, error) {
	stored, err := d.lookups.GetMany(ctx, ids)
	if err != nil {
		return nil, &StoreError{err}
	}
	states := make(map[string]task.State, len(stored))
	d.mu.Lock()
	defer d.mu.Unlock()
	for i := range stored {
		r := &stored[i]
		if failed := d.committer.unrecorded[r.ID]; failed != nil {
			r = failed
		}
		states[r.ID] = r.State
	}
	return states, nil
}

// swaps holds the swaps that are written together with new tasks, by the IDs of these.
type swaps map[string]*task.Swap

func (s *swaps) add(id string, swap *task.Swap) {
	if *s == nil {
		*s = swaps{}
	}
	(*s)[id] = swap
}

// attach adds the swaps to the changes that store their tasks.
func (s swaps) attach(changes []task.Change) {
	if len(s) == 0 {
		return
	}
	for i := range changes {
		if c := &changes[i]; c.New {
			c.Swap = s[c.Record.ID]
		}
	}
}

// reverse returns the swap that must accompany the deletion of a task after a failed write;
// nil if the task had none.
func (s swaps) reverse(id string) *task.Swap {
	if swap := s[id]; swap != nil {
		return swap.Reverse()
	}
	return nil
}
