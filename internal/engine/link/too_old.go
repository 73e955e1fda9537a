package link

import (
	"slices"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/wire/feature"
)

// lastRelease is the name of the oldest release whose balancers may be on the link.
var lastRelease = feature.Name(feature.Number - 1)

// helloNames are the features in this balancer's Hello. 0.13.0 refuses a Hello without "unique".
var helloNames = append(feature.Announced(feature.Number), "unique")

// refusesHello reports whether the sender is older than lastRelease. Such a balancer would ignore parts of our
// messages, so no task crosses the link to it or from it. A shared store keeps it out, but linked balancers may have
// separate stores.
func (l *Link) refusesHello(from string, h *linkpb.Hello) bool {
	tooOld := !slices.Contains(h.GetFeatures(), lastRelease)
	p := l.peers[from]
	if p == nil || p.tooOld == tooOld { // it repeats its Hello, so a later one finds the peer
		return tooOld
	}
	p.tooOld = tooOld
	if tooOld {
		l.log.Error("a balancer on the link is too old, so no tasks are exchanged with it: upgrade it",
			"needed", lastRelease, "node", p.name, "address", from)
		p.close()
	}
	return tooOld
}
