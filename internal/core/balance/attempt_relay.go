package balance

import "reparto/internal/core/task"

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

// lacksRelay reports whether f has had relayed calls, and has active sessions of which none takes such calls.
func (f *function) lacksRelay() bool {
	return f.ring.HasRelayed() && f.ring.Active() > 0 && f.ring.ActiveRelays() == 0
}

// relayProblem describes a function that lacksRelay, with the remedy.
func (f *function) relayProblem() string {
	if f.ring.ActiveRemotes() > 0 {
		return "only workers at other balancers offer " + f.name + ", and its calls don't cross the link; " +
			"connect a worker to each balancer"
	}
	return "the workers that offer " + f.name + " have not registered with relays; start one that serves streams"
}
