package link

import (
	"maps"
	"slices"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// maxBids is how many bids a peer gets.
const maxBids = 256

// bidTimes keeps bids from being sent more often than reports.
type bidTimes struct {
	soon chan struct{} // makes work send them; Link.mu does not guard it
	due  bool          // the timer is set
	sent time.Time
}

// bidding is what an owner has told a peer about its waiting tasks.
type bidding struct {
	sent     []*linkpb.Bid
	stale    bool      // the peer may have used up a part of them
	released time.Time // when it last gave reserved slots back
}

// bidsChanged announces new reservations at once, and has the bids sent soon.
func (l *Link) bidsChanged(timer *time.Timer) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.bids.due {
		l.bids.due = true
		timer.Reset(reportPause - time.Since(l.bids.sent))
	}
	l.announceReservations()
}

// announceReservations sends the slots to each owner for which more are reserved than it knows.
func (l *Link) announceReservations() {
	if len(l.owners) > 0 {
		l.refreshOffers()
	}
	for _, o := range l.owners {
		if l.offers.reservedFor(o.bidder) > o.announced {
			o.answer()
		}
	}
}

// bidAll sends the bids that have changed.
func (l *Link) bidAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.bids.due, l.bids.sent = false, time.Now()
	for _, p := range l.peers {
		p.bid()
	}
	l.announceReservations()
}

// bid sends the bids, and releases the reserved slots that no task has taken. It sends nothing if
// only the ages have changed: the peer knows how time passes.
func (p *peer) bid() {
	if !p.open || p.self() {
		return
	}
	m := p.collectBids()
	unchanged := slices.EqualFunc(m.Bids, p.bidding.sent, sameBid)
	if len(m.Released) == 0 && unchanged && (!p.bidding.stale || len(m.Bids) == 0) {
		p.bidding.stale = false
		return
	}
	if len(m.Released) > 0 {
		// A bid does not say whether its tasks need a worker that takes inputs or steps. Two owners
		// would pass the slot of another worker back and forth without rest.
		if time.Since(p.bidding.released) < reportPause {
			m.Bids = nil
			loop.Wake(p.l.bids.soon)
		}
		p.bidding.released = time.Now()
	}
	assign := &linkpb.Assign{Conversation: p.conversation, Number: p.sent + 1, Bids: m, Answer: len(m.Released) > 0}
	if p.l.send(p.address, &linkpb.Message{Assign: assign}) {
		p.sent++
		p.bidding.sent, p.bidding.stale = m.Bids, false
	}
}

func (p *peer) collectBids() *linkpb.Bids {
	m := &linkpb.Bids{}
	described := map[string]uint32{} // several offers may have a function
	for _, id := range slices.Sorted(maps.Keys(p.sessions)) {
		r := p.sessions[id]
		bids, free := r.ses.Bids(), r.ses.Free()
		if r.refused {
			free = r.reserved
		}
		if unused := min(free, r.reserved); unused > 0 {
			m.Released = append(m.Released, &linkpb.Slots{Offer: id, Reserved: int32(unused)})
		}
		for _, b := range bids {
			first, isDescribed := described[b.Function]
			isRepeated := isDescribed && first != id && b.WorkerTag == ""
			if isRepeated || len(m.Bids) == maxBids {
				continue
			}
			if b.WorkerTag == "" {
				described[b.Function] = id
			}
			m.Bids = append(m.Bids, &linkpb.Bid{
				Function: b.Function, Principal: b.Owner, Key: b.Key, Priority: int32(b.Priority), Durable: b.Durable, Tasks: int32(b.Tasks),
				LongestUs: b.Longest.Microseconds(), ShortestUs: b.Shortest.Microseconds(), PayloadBytes: b.PayloadBytes,
				WorkerTag: b.WorkerTag,
			})
		}
	}
	return m
}

// manyTasks is the size from which it hardly matters how many tasks a bid has: it is sent again
// when the peer begins to use it.
const manyTasks = 64

func sameBid(a, b *linkpb.Bid) bool {
	return a.Function == b.Function && a.Principal == b.Principal && a.Key == b.Key && a.Priority == b.Priority &&
		a.Durable == b.Durable && a.WorkerTag == b.WorkerTag && min(a.Tasks, manyTasks) == min(b.Tasks, manyTasks)
}

// heardReservations releases the reserved slots of a Results that the dispatcher has not filled.
func (p *peer) heardReservations(sessions []*remote) {
	if slices.ContainsFunc(sessions, func(r *remote) bool { return r.reserved > 0 && (r.refused || r.ses.Free() > 0) }) {
		p.bid()
	}
	for _, r := range sessions {
		r.reserved, r.refused = 0, false
	}
}

// renewBids has the bids sent again soon, after the peer has got tasks that they describe.
func (p *peer) renewBids() {
	if len(p.bidding.sent) > 0 && !p.bidding.stale {
		p.bidding.stale = true
		loop.Wake(p.l.bids.soon)
	}
}

// heardBids handles the Bids of an Assign.
func (o *owner) heardBids(m *linkpb.Bids) {
	bids := make([]dispatch.Bid, min(len(m.Bids), maxBids))
	for i := range bids {
		b := m.Bids[i]
		bids[i] = dispatch.Bid{
			Function: b.Function, Owner: b.Principal, Key: b.Key, Priority: int(b.Priority), Durable: b.Durable, Tasks: int(b.Tasks),
			Longest: time.Duration(b.LongestUs) * time.Microsecond, Shortest: time.Duration(b.ShortestUs) * time.Microsecond, PayloadBytes: b.PayloadBytes,
			WorkerTag: b.WorkerTag,
		}
	}
	released := map[string]int{}
	for _, s := range m.Released {
		released[o.l.offers.keys[s.Offer]] += int(s.Reserved)
	}
	o.l.backend.SetBids(o.bidder, bids, released)
	o.announced = 0 // the slots may have expired, and an answer too many does no harm
}
