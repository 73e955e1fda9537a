package client

import (
	"slices"
	"sync"

	"reparto/client/internal/inflight"
)

const (
	// callsPerLock is how many done functions are called before their tasks stop counting
	// as in flight: small against the usual limit of tasks, large enough to make the cost
	// of locking negligible.
	callsPerLock = 64
	// maxSpare is how many calls are kept for reuse, at about 300 bytes each.
	maxSpare = 1024
)

// callbacks calls the done functions of SubmitFunc, one after another, in a goroutine of
// its own. So a done function may block in SubmitNext: the streams continue meanwhile.
type callbacks struct {
	limiter *inflight.Limiter
	changed chan struct{} // holds a token after settled or closed has changed
	running sync.WaitGroup

	mu      *sync.Mutex // the Client's
	started bool
	closed  bool    // nothing more will be settled
	settled []*call // their functions have yet to be called
	spares  []*call // free list for SubmitFunc
}

// start starts the goroutine at the first call, so a Client without callbacks has none.
// The caller holds mu.
func (d *callbacks) start() {
	if !d.started {
		d.started = true
		d.running.Go(d.run)
	}
}

// add queues the done function of a settled call. The caller holds mu.
func (d *callbacks) add(k *call) {
	d.settled = append(d.settled, k)
	d.limiter.Call()
	signal(d.changed)
}

// close blocks until all done functions have returned. Nothing may be added afterwards.
func (d *callbacks) close() {
	d.mu.Lock()
	d.closed = true
	d.mu.Unlock()
	signal(d.changed)
	d.running.Wait()
}

// spare returns a call for SubmitFunc. The caller holds mu.
func (d *callbacks) spare() *call {
	n := len(d.spares)
	if n == 0 {
		return &call{}
	}
	k := d.spares[n-1]
	d.spares = d.spares[:n-1]
	return k
}

func (d *callbacks) run() {
	var batch []*call
	for {
		d.mu.Lock()
		batch, d.settled = d.settled, batch[:0]
		closed := d.closed
		d.mu.Unlock()
		if len(batch) == 0 {
			if closed {
				return
			}
			<-d.changed
			continue
		}
		for some := range slices.Chunk(batch, callsPerLock) {
			again := some[:0]
			for _, k := range some {
				fn, out, err := k.fn, k.out, k.err
				if k.sent { // else it may still be in pending
					*k = call{}
					again = append(again, k)
				}
				fn(out, err)
			}
			d.mu.Lock()
			d.limiter.Return(len(some))
			d.spares = append(d.spares, again[:min(len(again), maxSpare-len(d.spares))]...)
			d.mu.Unlock()
		}
		clear(batch)
	}
}
