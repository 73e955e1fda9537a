package server

import "context"

// findReplacement reports whether another balancer replaces this stopping one under the same address. The workers can
// then continue their durable tasks there, so the shutdown need not wait for those tasks; see Cluster.OneAddress.
func (s *Server) findReplacement(ctx context.Context) bool {
	mayBeReplaced := s.cluster != nil && s.link == nil && !s.o.embedded()
	if !mayBeReplaced || s.alone() {
		return false
	}
	if !s.o.Cluster.OneAddress {
		s.o.Log.Info("another balancer shares the store, so this one waits for its running tasks; " +
			"if a lone balancer is being replaced, see --one-address")
		return false
	}
	name, err := s.cluster.FindReplacement(ctx)
	if err != nil {
		s.o.Log.Info("no balancer replaces this one, so it waits for its running tasks", "reason", err)
		return false
	}
	s.o.Log.Info("another balancer replaces this one, which waits only for submitted tasks", "balancer", name)
	return true
}

// warnIfNeverReplaced warns if --one-address is combined with --link. The first flag lets a stopping balancer leave its
// running tasks to a replacement, but the second disables that.
func (s *Server) warnIfNeverReplaced() {
	if s.o.Cluster.OneAddress && s.link != nil {
		s.o.Log.Warn("--one-address has no effect with --link, whose workers may know only one balancer: " +
			"a stop waits for running tasks")
	}
}

// replacedAsOne reports whether the balancer works alone, except beside its replacement; see Cluster.OneAddress.
func (o *Options) replacedAsOne() bool {
	return o.Cluster.OneAddress && !o.linked() && !o.embedded()
}
