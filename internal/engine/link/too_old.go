package link

import (
	"slices"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/wire/feature"
)

// floorName is in the Hello of each balancer from 0.7.0 on. The Hello of 0.12.0 has no later name.
const floorName = "unique"

// helloNames are the features in this balancer's Hello. The last release refuses a Hello without floorName.
var helloNames = append(feature.Announced(feature.Number), floorName)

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
