package dispatch

func (s *session) SetPaused(paused bool) {
	s.d.mu.Lock()
	defer s.d.mu.Unlock()
	if !s.d.sessions.has(s) || s.core.Paused() == paused {
		return
	}
	s.d.state.Pauses.Set(s.d.now(), s.core, paused)
	if paused {
		s.d.methods.count(&s.core.Registration, sessionChange{offers: -1, paused: 1})
		s.d.log.Info("worker has paused", "worker_id", s.workerID)
	} else {
		s.d.methods.count(&s.core.Registration, sessionChange{offers: 1, paused: -1})
		s.d.log.Info("worker takes tasks again", "worker_id", s.workerID)
	}
	s.d.settle()
}
