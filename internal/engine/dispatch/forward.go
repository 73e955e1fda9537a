package dispatch

import (
	"context"
	"time"

	"reparto/internal/wire/loop"
)

// foreignResults are answers of connected workers to tasks that this balancer does not
// hold. They wait for the forwarder. d.mu guards the fields.
type foreignResults struct {
	waiting []foreignResult
	ready   chan struct{}
}

type foreignResult struct {
	ses *session
	LateResult
}

// add passes an answer on to the forwarder, which acknowledges it. The caller holds d.mu.
func (f *foreignResults) add(s *session, r *Result) {
	f.waiting = append(f.waiting, foreignResult{s, LateResult{
		Result: *r, WorkerID: s.workerID, Principal: s.core.Principal, Functions: s.core.Functions,
	}})
	loop.Wake(f.ready)
}

// runForwarder forwards answers until the Dispatcher is closed. An answer that fails is
// tried again while its worker is connected; then the worker sends it again elsewhere.
func (d *Dispatcher) runForwarder() {
	retry := time.NewTimer(time.Hour)
	defer retry.Stop()
	pause := firstRetry
	for {
		select {
		case <-d.phase.stop:
			return
		case <-d.foreign.ready:
		case <-retry.C:
		}
		if d.forwardWaiting(d.reader.ctx) {
			pause = firstRetry
			continue
		}
		retry.Reset(pause)
		pause = min(2*pause, lastRetry)
	}
}

// forwardWaiting forwards all answers that wait. It returns false if some must be tried
// again.
func (d *Dispatcher) forwardWaiting(ctx context.Context) (done bool) {
	d.mu.Lock()
	all := d.foreign.waiting
	d.foreign.waiting = nil
	d.mu.Unlock()
	results := make([]LateResult, len(all))
	for i := range all {
		results[i] = all[i].LateResult
	}
	d.LateResults(ctx, results)
	d.mu.Lock()
	defer d.mu.Unlock()
	done = true
	for i, f := range all {
		if !d.sessions.has(f.ses) {
			continue
		}
		if results[i].Err != nil {
			d.foreign.waiting = append(d.foreign.waiting, f)
			done = false
			continue
		}
		f.ses.putAcks([]uint64{f.Token}, len(f.Output))
	}
	return done
}

// forward passes answers to Peers.Forward and sets their errors.
func (d *Dispatcher) forward(ctx context.Context, foreign []*LateResult) {
	if len(foreign) == 0 {
		return
	}
	results := make([]LateResult, len(foreign))
	for i, r := range foreign {
		results[i] = *r
	}
	err := d.opt.Peers.Forward(ctx, results)
	for _, r := range foreign {
		r.Err = err
	}
}
