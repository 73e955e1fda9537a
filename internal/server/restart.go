package server

import (
	"cmp"

	"reparto/internal/engine/cluster"
)

// prepareRestart asks the other balancers to leave the durable tasks at this one's workers alone for a lease. If this
// stopping balancer is back under its name by then, the workers claim the tasks, and none starts again.
//
// It does nothing if the workers end with the process, as in an embedded replica, or will go to a replacement. It
// also does nothing if this balancer has never met another one: its successor, whatever the name, then takes the tasks
// as it starts.
func (s *Server) prepareRestart() {
	if s.cluster == nil || s.o.Dispatch.Balance.SharedFate || s.replaced.Load() || s.cluster.Solitary() {
		return
	}
	s.cluster.Reserve()
	if s.link != nil {
		s.link.ExpectRestart(cmp.Or(s.o.Cluster.Lease, cluster.DefaultLease))
	}
}
