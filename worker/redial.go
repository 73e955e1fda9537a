package worker

import (
	"errors"
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v7"

	pb "reparto/gen/reparto/v1"
)

// Waits between two attempts to connect. maxWait includes the jitter; while the
// worker is stopping, stoppingWait applies instead.
const (
	breakWait    = 200 * time.Millisecond // upper limit of the wait before the first attempt after a break
	firstWait    = 100 * time.Millisecond
	maxWait      = 10 * time.Second
	stoppingWait = time.Second
	// steadyAfter is how long a session must last to reset the backoff.
	steadyAfter = time.Second
	// dialsPerWindow is the minimum number of attempts within a reconnect window, so that
	// the worker keeps its tasks even if a proxy or network recovers late in the window.
	dialsPerWindow = 5
	// dialsPerClaimWindow is the same for the longer wait of enqueued tasks.
	dialsPerClaimWindow = 10
)

// redialWaits is the state of one connection's backoff.
type redialWaits struct {
	backoff backoff.ExponentialBackOff
	// longest is the longest wait; the balancer may have shortened it.
	longest time.Duration
	// reconnectWindow is how long the balancer keeps this worker's tasks after a break.
	// claimBy is when that ends; zero before the first break.
	reconnectWindow time.Duration
	claimBy         time.Time
	// claimWindow and claimJobsBy are the same for enqueued tasks.
	claimWindow time.Duration
	claimJobsBy time.Time
}

// newRedialWaits returns the waits of a worker that has not been connected yet.
func newRedialWaits() redialWaits {
	return redialWaits{longest: maxWait, backoff: backoff.ExponentialBackOff{
		InitialInterval: firstWait, Multiplier: 2,
		RandomizationFactor: 0.5, MaxInterval: maxWait * 2 / 3, // jitter adds up to half of it
	}}
}

// Accepted applies the time limits in the balancer's ack.
func (d *redialWaits) Accepted(ack *pb.Ack) {
	d.longest = maxWait
	d.claimWindow = milliseconds(ack.GetClaimWindowMs())
	if d.claimWindow > 0 {
		d.longest = min(maxWait, max(d.claimWindow/2, firstWait))
	}
	// Leave room for the jitter, or all workers would wait exactly the longest time.
	d.backoff.MaxInterval = d.longest * 2 / 3
	d.reconnectWindow = milliseconds(ack.GetReconnectWindowMs())
}

// milliseconds converts a duration from the wire, limited to 0 to 1 hour.
func milliseconds(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), time.Hour.Milliseconds())) * time.Millisecond
}

// Next returns how long to wait after a session that ended or could not be opened. runsTasks says that the worker
// has tasks to keep, so that even the break of a short session must not outlast the reconnect window.
func (d *redialWaits) Next(end ending, runsTasks bool) time.Duration {
	steady, drained := end.lasted >= steadyAfter, end.drained
	if end.registered && !drained && runsTasks {
		d.claimBy, d.claimJobsBy = time.Now().Add(d.reconnectWindow), time.Now().Add(d.claimWindow)
	}
	if drained || steady {
		d.backoff.Reset()
	}
	wait := min(d.backoff.NextBackOff(), d.longest)
	if errors.Is(end.err, errTooOld) {
		d.backoff.Reset()
		wait = upgradeInterval
	}
	if runsTasks && time.Now().Before(d.claimJobsBy) {
		wait = min(wait, d.claimWindow/dialsPerClaimWindow)
	}
	switch {
	case steady && !drained:
		d.claimBy = time.Now().Add(d.reconnectWindow)
		return rand.N(breakWait)
	case time.Now().Before(d.claimBy):
		return min(wait, d.reconnectWindow/dialsPerWindow)
	}
	return wait
}
