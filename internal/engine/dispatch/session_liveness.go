package dispatch

import (
	"time"

	"reparto/internal/core/balance"
)

// The values of Registration.Liveness.
const (
	ByHeartbeats = balance.ByHeartbeats
	ByTransport  = balance.ByTransport
	ByProxy      = balance.ByProxy
)

func (s *session) Heard() { s.lastHeard.Store(int64(time.Since(s.d.clock.started))) }

func (s *session) heard() time.Time {
	if s.isBraked.Load() {
		s.Heard()
	}
	return s.d.clock.started.Round(0).Add(time.Duration(s.lastHeard.Load()))
}

func (s *session) HeardHeartbeat() { s.hasBeaten.Store(true) }

// liveness returns how the worker is judged now.
func (s *session) liveness() balance.Liveness {
	if s.hasBeaten.Load() {
		return ByHeartbeats
	}
	return s.core.Liveness
}

// takesHeartbeats reports whether the balancer may send the worker heartbeats. Behind ByProxy, a heartbeat to a dead
// machine would stay unacknowledged, and suspend the proxy's probes for a quarter of an hour.
func (s *session) takesHeartbeats() bool {
	return s.liveness() != ByProxy || s.heard().After(s.lastSent())
}
