package dispatch

import (
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
)

// Defaults holds the defaults that are in force, by function. It has a lock of its own, since the
// API asks it for each new task. A nil *Defaults has none.
type Defaults struct {
	used atomic.Bool // saves the lock while no function has defaults
	mu   sync.RWMutex
	all  map[string]functionDefaults
}

type functionDefaults struct {
	task.FunctionDefaults
	retentionSince time.Time // when Retention last changed; zero: never
}

// repeatWindow is longer than any store takes an ID for fresh.
const repeatWindow = 10 * time.Minute

// Of returns the defaults of a function.
func (t *Defaults) Of(function string) task.FunctionDefaults {
	return t.find(function).FunctionDefaults
}

// RetentionChanged reports whether a repeat of a fresh task of the function may get another
// retention than the task had. Its ID must not count as fresh then: a store may look for such an
// ID only among the outcomes that it forgets on the same day.
func (t *Defaults) RetentionChanged(function string, now time.Time) bool {
	since := t.find(function).retentionSince
	return !since.IsZero() && now.Sub(since) < repeatWindow
}

func (t *Defaults) find(function string) functionDefaults {
	if t == nil || !t.used.Load() {
		return functionDefaults{}
	}
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.all[function]
}

func (t *Defaults) set(function string, d task.FunctionDefaults) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all == nil {
		t.all = map[string]functionDefaults{}
	}
	next := functionDefaults{d, t.all[function].retentionSince}
	if d.Retention != t.all[function].Retention {
		next.retentionSince = time.Now()
	}
	if t.all[function] = next; next == (functionDefaults{}) {
		delete(t.all, function)
	}
	t.used.Store(len(t.all) > 0)
}

// applyDefaults puts the defaults of a function in force, and returns them. A file, or a balancer
// with other limits, may have set a retention that this one does not allow. The caller holds d.mu.
func (d *Dispatcher) applyDefaults(function string, given task.FunctionDefaults) task.FunctionDefaults {
	allowed := given
	allowed.Retention = min(given.Retention, d.opt.MaxRetention)
	if allowed != given && allowed != d.limits.defaults.Of(function) {
		d.log.Warn("the default retention of a function exceeds --max-retention, which applies instead", "function", function, "retention", given.Retention)
	}
	d.limits.defaults.set(function, allowed)
	return allowed
}
