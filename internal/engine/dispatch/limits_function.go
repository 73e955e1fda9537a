package dispatch

import (
	"context"
	"errors"

	"golang.org/x/sync/semaphore"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
)

// Types of the core, for the API layers.
type (
	// LimitError refuses a task because of the limits of its function.
	LimitError = balance.LimitError
	// KeyInfo describes a key of a function at one moment.
	KeyInfo = balance.KeyInfo
	// Use describes how a function or a key uses its limits.
	Use = balance.Use
)

// ErrLimitsInFile refuses a change of limits that SetFileLimits has set.
var ErrLimitsInFile = errors.New("the limits of this function come from the balancer's file of --functions; change them there")

// ErrColdBacklog refuses a key order or a debounce for a function with cold tasks, which would not
// stand in their lines.
var ErrColdBacklog = errors.New("the function has more waiting tasks than are in memory, and a key order or a debounce needs all of them there; set it when the backlog is gone")

// limitSources holds the limits by function. Those of the file hide the stored ones.
type limitSources struct {
	file, stored map[string]task.FunctionLimits
	lined        linedFunctions // by those in force
	defaults     defaultsTable
	// swapping is held while limitsChange.inStore runs. It is used without d.mu.
	swapping *semaphore.Weighted
}

// applyLimits puts the limits of a function in force. The caller holds d.mu and must settle.
func (d *Dispatcher) applyLimits(name string) {
	l, inFile := d.limits.file[name]
	if !inFile {
		l = d.limits.stored[name]
	}
	if l.Lined() && d.LineKind(name) == task.NoLine && d.state.Pager.HasCold(name) {
		d.log.Warn("a function has more waiting tasks than are in memory; its key order or debounce applies only to tasks that are enqueued from now on", "function", name)
	}
	l.Defaults = d.applyDefaults(name, l.Defaults)
	d.state.LimitFunction(d.now(), name, l)
	if d.opt.Store != nil {
		d.homes.setLimits(name, &l)
	}
	d.limits.lined.set(name, &l)
}

// replaceLimits replaces one of d.limits. The caller holds d.mu and must settle.
func (d *Dispatcher) replaceLimits(source *map[string]task.FunctionLimits, all map[string]task.FunctionLimits) {
	was := *source
	*source = all
	for name := range was {
		d.applyLimits(name)
	}
	for name := range all {
		d.applyLimits(name)
	}
}

// SetFileLimits replaces the limits that come from the balancer's configuration. They must be
// valid, and are not stored. The caller must not modify the map afterwards.
func (d *Dispatcher) SetFileLimits(all map[string]task.FunctionLimits) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replaceLimits(&d.limits.file, all)
	d.settle()
}

// applyStoredLimits applies the limits among all settings of the store. The caller holds d.mu
// and must settle.
func (d *Dispatcher) applyStoredLimits(settings []task.Setting) {
	all, invalid := task.StoredLimits(settings)
	for name, err := range invalid {
		d.log.Error("the stored limits of a function are invalid, or those of a newer balancer; set them again", "function", name, "error", err)
		all[name] = d.limits.stored[name]
	}
	d.replaceLimits(&d.limits.stored, all)
}

// FunctionLimits returns the limits of a function, and whether they come from SetFileLimits.
func (d *Dispatcher) FunctionLimits(name string) (l task.FunctionLimits, inFile bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	_, inFile = d.limits.file[name]
	return d.state.FunctionLimits(name), inFile
}

// SetFunctionLimits replaces the limits of a function by valid ones; zero limits remove them.
// It returns once the change is on disk. After a *StoreError or the end of ctx, the change may
// be in force all the same; it is then written later.
func (d *Dispatcher) SetFunctionLimits(ctx context.Context, name string, l task.FunctionLimits) error {
	replace := func(task.FunctionLimits) (task.FunctionLimits, error) { return l, nil }
	_, err := limitsChange{d, name, replace}.inMemory(ctx)
	return err
}

// UpdateFunctionLimits is like SetFunctionLimits, but derives the new limits from the present ones, and returns them.
// No other change comes between the two, at any balancer of the store.
func (d *Dispatcher) UpdateFunctionLimits(
	ctx context.Context, name string, update LimitsUpdate,
) (task.FunctionLimits, error) {
	change := limitsChange{d, name, update}
	if d.shared() {
		return change.inStore(ctx)
	}
	return change.inMemory(ctx)
}

// putLimits replaces the stored limits of a function in memory. The caller holds d.mu.
func (d *Dispatcher) putLimits(name string, l task.FunctionLimits) {
	if d.limits.stored == nil {
		d.limits.stored = map[string]task.FunctionLimits{}
	}
	if d.limits.stored[name] = l; l.IsZero() {
		delete(d.limits.stored, name)
	}
	d.applyLimits(name)
	d.settle()
}

// Keys returns at most limit keys of a function that begin with prefix, the busiest first, and
// how many such keys are in use.
func (d *Dispatcher) Keys(function, prefix string, limit int) (keys []KeyInfo, total int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.state.Keys(d.now(), function, prefix, limit)
}
