package balance

import (
	"time"

	"reparto/internal/core/balance/clock"
)

// Outage makes the balancer wait longer for the results of durable tasks while the cluster's shared store is down. Such
// an outage can cut off healthy processes. Other balancers fall silent if their messages travel through the store.
// Workers can't reconnect through a proxy, because the proxy avoids a balancer whose store is down. So workers and
// other balancers get time to come back after the outage.
type Outage struct {
	core *State

	last  time.Time // when the store was last seen down; zero: never
	until time.Time // workers that disconnected before or during the outage have at least until then to return
}

// Note records that the store is down now. Call it before each Tick during the outage.
func (o *Outage) Note(now time.Time, claimWindow time.Duration) {
	o.last, o.until = now, now.Add(claimWindow)
}

// prolongs reports whether e must keep waiting for its lost worker because of an outage, although the usual time for
// the worker's return is over.
func (o *Outage) prolongs(now time.Time, e *entry) bool {
	if e.d == nil || !now.Before(o.until) {
		return false
	}
	p := &e.past()[e.awaitedAttempt-1]
	restored := p.lastHeard.IsZero()
	return restored || !p.lossNoticed.After(o.last)
}

// prolong makes the task e wait until o.until for its disconnected worker.
func (o *Outage) prolong(e *entry) { o.core.awaitWorkerUntil(e, o.until) }

// attemptEnd returns the time at which the running attempt of e times out. An attempt that runs at a peer (another
// balancer) gets extra time after an outage of the store, because the outage may have held up its result. The handler
// still gets only its usual time, because the peer enforces the timeout too.
func (o *Outage) attemptEnd(e *entry) time.Time {
	began := e.current.started()
	end := began.Add(e.task.AttemptTimeout)
	mayBeUndelivered := e.d != nil && e.current.session.remote() && !began.After(o.last)
	if mayBeUndelivered {
		return clock.Later(end, o.until)
	}
	return end
}
