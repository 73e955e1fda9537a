package dispatch

// The border keeps the frames of relayed calls, and the session only says when its writer may send some.

// BeginRelay implements Session.
func (s *session) BeginRelay(token uint64, join func(Waiter)) bool {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if !s.d.sessions.has(s) {
		return false
	}
	w, found := s.d.state.BeginRelay(s.core, token).Receiver.(Waiter)
	if found {
		join(w)
	}
	return found
}

// relayedTurn makes relayed frames alternate with the other frames, so that neither kind starves.
// sendQueue.mu guards it.
type relayedTurn struct {
	isDue  bool // relayed frames wait
	isNext bool // they have let another frame pass; implies isDue
}

// HasRelayed implements Session.
func (o *sendQueue) HasRelayed() {
	o.mu.Lock()
	o.relayed.isDue = true
	o.mu.Unlock()
	o.signal()
}

// takeRelayed gives the turn to the relayed frames, if some wait. The caller holds o.mu.
func (o *sendQueue) takeRelayed(f *Frame) bool {
	if !o.relayed.isDue {
		return false
	}
	f.reset()
	f.Relayed, o.relayed = true, relayedTurn{}
	o.transit.frameTaken(f)
	o.sending, o.since = true, o.clock.now()
	return true
}
