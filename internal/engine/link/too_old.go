package link

import (
	"slices"

	linkpb "reparto/gen/reparto/link/v1"
)

// floorName is in the Hello of each balancer from 0.7.0 on. Those of 0.7.0 to 0.11.0 send the same names.
const floorName = "unique"

// refusesHello reports whether the sender is older than 0.7.0. Such a balancer would ignore parts of our messages, so
// no task crosses the link to it or from it. A shared store keeps it out, but linked balancers may have separate stores.
func (l *Link) refusesHello(from string, h *linkpb.Hello) bool {
	tooOld := !slices.Contains(h.GetFeatures(), floorName)
	p := l.peers[from]
	if p == nil || p.tooOld == tooOld { // it repeats its Hello, so a later one finds the peer
		return tooOld
	}
	p.tooOld = tooOld
	if tooOld {
		l.log.Error("a balancer on the link is older than 0.7.0, so no tasks are exchanged with it: upgrade it",
			"node", p.name, "address", from)
		p.close()
	}
	return tooOld
}
