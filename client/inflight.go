package client

import (
	"slices"
	"sync"

	"reparto/client/internal/inflight"
)

// inFlight is the set of admitted tasks without an outcome. Client.mu guards it, except
// watches.
type inFlight struct {
	table     inflight.Table[call]
	pending   []*call // not sent yet, in order
	stale     int     // how many of them are settled already
	limiter   inflight.Limiter
	callbacks *callbacks

	watches   sync.WaitGroup  // functions that wait for the end of a context, and calls that wait for the limiter
	lastWatch *watch          // of the last context that was watched; nil when it has no calls
	lastDone  <-chan struct{} // of the last context that Submit was called with
}

// settle ends a call and admits the next one. A caller that blocks in Submit must be
// woken afterwards: see release.
func (f *inFlight) settle(k *call, out Outcome, err error) {
	k.settled, k.out, k.err = true, out, err
	f.unwatch(k)
	if k.method != nil {
		k.method.mayHaveStarted = k.sent && !k.method.needsPlainCall
	}
	if k.fn != nil {
		f.callbacks.add(k)
	}
	if k.number == 0 {
		return
	}
	if !k.sent {
		f.stale++
	}
	f.table.Remove(k.number)
	f.limiter.Release()
}

// fail settles each call for which errFor returns an error, with that error. It returns
// the calls that the caller must release.
func (f *inFlight) fail(errFor func(*call) error) (over []*call) {
	for k := range f.table.All() {
		if err := errFor(k); err != nil {
			f.settle(k, Outcome{}, err)
			if k.fn == nil {
				over = append(over, k)
			}
		}
	}
	return over
}

// release wakes the callers of Submit that wait for these calls; over must hold no call
// of SubmitFunc. Don't hold Client.mu: the woken callers need it next.
func release(over []*call) {
	for _, k := range over {
		k.done <- struct{}{}
	}
}

// compact removes settled calls from pending. Otherwise they would accumulate while no
// stream accepts tasks.
func (f *inFlight) compact() {
	f.pending = slices.DeleteFunc(f.pending, func(k *call) bool { return k.settled })
	f.stale = 0
}

func (f *inFlight) compactIfWorthIt() {
	if f.stale > 1024 && f.stale > len(f.pending)/2 {
		f.compact()
	}
}
