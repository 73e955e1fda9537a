package dispatch

import (
	"cmp"
	"context"
	"errors"

	"reparto/internal/core/task"
)

// storeHealth is what the latest writes have shown about the store. Dispatcher.mu guards it.
type storeHealth struct {
	err       error // why the store can't be written to
	full      error // why it rejects new tasks, though it accepts all other changes
	failures  int   // failed writes since the start
	postponed postponed
	reload    bool // the store may have tasks that were refused; see Peers.Reload
}

// notAccepting returns why the store takes no new task, or nil.
func (h *storeHealth) notAccepting() error { return cmp.Or(h.err, h.full) }

// notAssigning returns why no durable task is assigned, or nil.
func (h *storeHealth) notAssigning() error {
	if errors.Is(h.full, task.ErrDiskFull) {
		return h.notAccepting()
	}
	return cmp.Or(h.err, h.postponed.why)
}

// losesResults reports whether the store may be unable to take a result.
func (h *storeHealth) losesResults() bool { return h.err != nil || h.postponed.why != nil }

// AddStoreError sets StoreError, unless that is set already. A balancer that was replaced during an outage drains for a
// while, and the store rejects its writes meanwhile. That is no trouble of the store, and is left out.
func (i *Info) AddStoreError(err error) {
	replaced := errors.Is(err, task.ErrFenced) && !errors.Is(err, task.ErrWentBack)
	if !replaced || !i.Draining {
		i.StoreError = cmp.Or(i.StoreError, err)
	}
}

// CheckStore tests the store now. It returns a *StoreError if that fails, and durable tasks are then
// refused with it.
func (d *Dispatcher) CheckStore(ctx context.Context) error { return d.joinCheck().await(ctx) }

// joinCheck returns the group of the next write, which happens also without changes.
func (d *Dispatcher) joinCheck() *group {
	d.mu.Lock()
	defer d.mu.Unlock()
	g := d.committer.join()
	g.checks = true
	return g
}
