// Package redial computes a worker's waits between attempts to connect.
package redial

import (
	"math/rand/v2"
	"time"

	"github.com/cenkalti/backoff/v5"

	pb "reparto/gen/reparto/v1"
)

// Waits between two attempts to connect. MaxWait includes the jitter; while the
// worker is stopping, StoppingWait applies instead.
const (
	breakWait    = 200 * time.Millisecond // upper limit of the wait before the first attempt after a break
	firstWait    = 100 * time.Millisecond
	MaxWait      = 10 * time.Second
	StoppingWait = time.Second
	// SteadyAfter is how long a session must last to reset the backoff.
	SteadyAfter = time.Second
	// DialsPerWindow is the minimum number of attempts within a reconnect window, so that
	// the worker keeps its tasks even if a proxy or network recovers late in the window.
	DialsPerWindow = 5
)

// Waits is the state of one connection's backoff.
type Waits struct {
	backoff backoff.ExponentialBackOff
	// longest is the longest wait; the balancer may have shortened it.
	longest time.Duration
	// reconnectWindow is how long the balancer keeps this worker's tasks after a break.
	// claimBy is when that ends; zero before the first break.
	reconnectWindow time.Duration
	claimBy         time.Time
}

// New returns the waits of a worker that has not been connected yet.
func New() Waits {
	return Waits{longest: MaxWait, backoff: backoff.ExponentialBackOff{
		InitialInterval: firstWait, Multiplier: 2,
		RandomizationFactor: 0.5, MaxInterval: MaxWait * 2 / 3, // jitter adds up to half of it
	}}
}

// Accepted applies the time limits in the balancer's ack.
func (d *Waits) Accepted(ack *pb.Ack) {
	d.longest = MaxWait
	if claims := Milliseconds(ack.GetClaimWindowMs()); claims > 0 {
		d.longest = min(MaxWait, max(claims/2, firstWait))
	}
	// Leave room for the jitter, or all workers would wait exactly the longest time.
	d.backoff.MaxInterval = d.longest * 2 / 3
	d.reconnectWindow = Milliseconds(ack.GetReconnectWindowMs())
}

// Milliseconds converts a duration from the wire, limited to 0 to 1 hour.
func Milliseconds(ms int64) time.Duration {
	return time.Duration(min(max(ms, 0), time.Hour.Milliseconds())) * time.Millisecond
}

// Next returns how long to wait after a session that ended or could not be opened.
func (d *Waits) Next(lasted time.Duration, drained bool) time.Duration {
	steady := lasted >= SteadyAfter
	if drained || steady {
		d.backoff.Reset()
	}
	wait := min(d.backoff.NextBackOff(), d.longest)
	switch {
	case steady && !drained:
		d.claimBy = time.Now().Add(d.reconnectWindow)
		return rand.N(breakWait)
	case time.Now().Before(d.claimBy):
		return min(wait, d.reconnectWindow/DialsPerWindow)
	}
	return wait
}
