package cluster

import (
	"cmp"
	"sync"

	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// health combines the two ways in which a shared store fails: for writes, and for beats.
type health struct {
	mu            sync.Mutex // guards what follows
	writes, beats error
	notify        func(error) // may be nil
}

// set changes h.writes or h.beats.
func (h *health) set(which *error, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	*which = err
	if h.notify != nil {
		h.notify(cmp.Or(h.writes, h.beats))
	}
}

// WatchStore returns a function for dispatch.Options.OnStore. notify then gets the errors
// of the dispatcher and those of BeatError, and nil while there is neither. It must not block.
func (c *Cluster) WatchStore(notify func(error)) (onStore func(error)) {
	c.health.mu.Lock()
	defer c.health.mu.Unlock()
	c.health.notify = notify
	return func(err error) {
		c.health.set(&c.health.writes, err)
		if err == nil && c.BeatError() != nil { // with a long lease, the next beat may be far off
			loop.Wake(c.beatNow)
		}
	}
}

// BeatError returns why beats have failed for a third of the lease, or nil. Meanwhile this
// balancer adopts no tasks, and others are about to adopt its own.
func (c *Cluster) BeatError() error {
	c.health.mu.Lock()
	defer c.health.mu.Unlock()
	return c.health.beats
}

// Info is that of the Dispatcher, and reports failing beats as a fault of the store.
func (b *Backend) Info() dispatch.Info {
	info := b.Dispatcher.Info()
	info.AddStoreError(b.c.BeatError())
	return info
}
