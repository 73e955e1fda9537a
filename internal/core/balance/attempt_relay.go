package balance

import (
	"strings"

	"reparto/internal/core/task"
)

// The messages of a relayed call travel on its worker's stream, so only a worker of this balancer can take it. The
// State holds none of them. A relayed call streams, and opening it counts as its first piece; see attempt_stream.go.

// BeginRelay returns the waiter of a relayed call, if the token is that of its running attempt and the worker has not
// opened the call before. The attempt then is the last. Otherwise BeginRelay returns the zero Waiter.
func (s *State) BeginRelay(ses *Session, token uint64) Waiter {
	e := s.running(ses, token)
	if e == nil || !e.task.Relayed || e.task.Stream != task.StreamAwaited {
		return Waiter{}
	}
	return s.StreamingCaller(ses, token, true)
}

// hasWorkerFor reports whether a session takes tasks of f, and for a relayed call, also such calls. f may be nil.
func (f *function) hasWorkerFor(t *task.Task) bool {
	switch {
	case f == nil:
		return false
	case t.Relayed:
		return f.ring.ActiveRelays() > 0
	}
	return f.ring.Active() > 0
}

// isRoute reports whether f is the route of a gRPC service, such as /shop.Stock/, all of whose calls are relayed. Any
// other function with relayed calls is an HTTP server, of whose requests only the WebSockets are.
func (f *function) isRoute() bool { return strings.HasSuffix(f.name, "/") }

// hasNoRelay reports whether f has active sessions, of which none takes relayed calls.
func (f *function) hasNoRelay() bool { return f.ring.Active() > 0 && f.ring.ActiveRelays() == 0 }

// lacksRelay reports whether f is a route that has had relayed calls, and hasNoRelay.
func (f *function) lacksRelay() bool { return f.ring.HasRelayed() && f.isRoute() && f.hasNoRelay() }

// lacksRelay reports whether e is a relayed call of a function that hasNoRelay.
func (e *entry) lacksRelay() bool { return e.task.Relayed && e.fn.hasNoRelay() }

// relayProblem describes a function that hasNoRelay, with the remedy.
func (f *function) relayProblem() string {
	calls, cure := "WebSockets", "upgrade them for WebSockets"
	if f.isRoute() {
		calls, cure = "its calls", "start one that serves streams"
	}
	if f.ring.ActiveRemotes() > 0 {
		return "only workers at other balancers offer " + f.name + ", and " + calls + " don't cross the link; " +
			"connect a worker to each balancer"
	}
	return "the workers that offer " + f.name + " have not registered with relays; " + cure
}
