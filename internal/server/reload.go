package server

// Reload applies the limits of o: those in Dispatch.Balance except Aging, and API's
// limits on principals and addresses except the number of connections. Existing tasks and
// calls stay, even if they exceed the new limits. If o.Dispatch is invalid, nothing
// changes. Reload may be called while the Server runs, and does not block.
func (s *Server) Reload(o Options) error {
	line := s.succession
	line.mu.Lock()
	defer line.mu.Unlock()
	err := line.current.setLimits(o)
	if err == nil {
		line.limits = &o
	}
	return err
}

func (s *Server) setLimits(o Options) error {
	if err := s.dispatch.SetLimits(o.Dispatch); err != nil {
		return err
	}
	s.services.SetLimits(o.API.PrincipalLimits, o.API.AddressLimits)
	return nil
}
