package link

import (
	"cmp"
	"slices"
	"time"
)

// PeerInfo describes another balancer at one moment, as this one sees it.
type PeerInfo struct {
	Name, Address string
	// Connected means that tasks can be handed over.
	Connected bool
	Draining  bool
	// Free is how many tasks of each function its workers can take. Workers that offer
	// several functions count for each.
	Free map[string]int
	// HandedOver counts the tasks that were sent there, and Returned those of them for
	// which it had no free slot.
	HandedOver, Returned int64
	// Taken counts its tasks that ran here, and Refused those for which there was no free
	// slot here.
	Taken, Refused int64
	// RoundTrip is how long the last measured message and its answer took; 0: unknown.
	RoundTrip time.Duration
	LastHeard time.Duration // how long ago
}

// Peers describes the other balancers, in the order of their names.
func (l *Link) Peers() []PeerInfo {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	var all []PeerInfo
	for _, p := range l.peers {
		if p.self() {
			continue
		}
		i := PeerInfo{
			Name: p.name, Address: p.address, Connected: p.open, Draining: p.draining, Free: map[string]int{},
			HandedOver: p.handedOver, Returned: p.returned, RoundTrip: p.roundTrip, LastHeard: now.Sub(p.heard),
		}
		for _, o := range p.offers {
			for _, f := range o.Functions {
				i.Free[f] += int(o.Free)
			}
		}
		if o := l.owners[p.address]; o != nil {
			i.Taken, i.Refused = o.taken, o.returned
		}
		all = append(all, i)
	}
	slices.SortFunc(all, func(a, b PeerInfo) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Address, b.Address)) })
	return all
}

// Ignored returns how many messages were dropped because they came from another program,
// or are of a kind that only newer versions know.
func (l *Link) Ignored() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ignored
}
