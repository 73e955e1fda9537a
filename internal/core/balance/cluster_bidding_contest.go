package balance

import (
	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// Bids and the tasks of this balancer compete for a slot by the rules of one queue. Submitted tasks
// get their share. Within a function, different owners and keys take turns. Otherwise the lower
// rank goes first, unless an urgent task has its turn. A bidder that wins chooses the task itself,
// by the same rules.

// winner returns the bidder that gets a free slot instead of own, and its bid; nil if none does.
// A slot that nobody else wants stays free: a single bidder gets it without a reservation.
func (bd *Bidding) winner(ses *Session, own *entry) (best *bidder, bestBid *openBid) {
	if own == nil && len(bd.bidders) < 2 {
		return nil, nil
	}
	best, bestBid = bd.urgentBid(ses, own)
	if best != nil {
		return best, bestBid
	}
	byTurn := false
	for _, b := range bd.bidders {
		bid, turn := bd.challenge(b, ses, own)
		if bid != nil && (best == nil || bd.outbids(bid, bestBid)) {
			best, bestBid, byTurn = b, bid, turn
		}
	}
	if byTurn {
		best.turns--
	}
	if best == nil && own != nil {
		for _, b := range bd.bidders {
			b.earnTurns(own)
		}
	}
	return best, bestBid
}

// challenge returns the best bid of b that goes before own, and whether that costs b a turn.
func (bd *Bidding) challenge(b *bidder, ses *Session, own *entry) (_ *openBid, byTurn bool) {
	if bid := bd.bestBid(b, func(bid *openBid) bool {
		return (own == nil || bd.bidGoesBefore(bid, own, ses)) && ses.mayReserveFor(bid)
	}); bid != nil || own == nil || b.turns < 1 {
		return bid, false
	}
	return bd.bestBid(b, func(bid *openBid) bool {
		owed := bd.core.submittedFirst() && bid.Durable && own.d == nil
		isAccepted := ses.hasTag(bid.WorkerTag) && ring.Accepts(ses.MaxPayload, bid.PayloadBytes)
		return !owed && bid.needsTurns(own) && isAccepted
	}), true
}

// bestBid returns the open bid of b that goes first among the eligible ones, or nil.
func (bd *Bidding) bestBid(b *bidder, eligible func(*openBid) bool) (best *openBid) {
	for i := range b.bids {
		bid := &b.bids[i]
		if bid.Tasks == 0 {
			continue
		}
		better := best == nil || bid.rank < best.rank
		if best != nil && bd.core.submittedFirst() && bid.Durable != best.Durable {
			better = !bid.Durable
		}
		if better && eligible(bid) {
			best = bid
		}
	}
	return best
}

// bidGoesBefore reports whether a bid goes before own without a turn of its own.
func (bd *Bidding) bidGoesBefore(bid *openBid, own *entry, ses *Session) bool {
	if bd.core.submittedFirst() && bid.Durable != (own.d != nil) {
		return !bid.Durable
	}
	if own.task.Priority == task.Urgent && ses.urgent.overtakes(bid.Priority, bid.class()) {
		return false
	}
	return bid.competesByRank(own) && bid.rank < own.rank
}

// competesByRank reports whether no turns of owners or keys stand between the bid and own.
func (bid *openBid) competesByRank(own *entry) bool {
	return bid.fn != own.fn || bid.Owner == own.task.Owner && bid.Key == own.task.Key
}

// outbids reports whether a bid goes before that of a bidder that was served less recently.
func (bd *Bidding) outbids(bid, other *openBid) bool {
	if bd.core.submittedFirst() && bid.Durable != other.Durable {
		return !bid.Durable
	}
	sameTurns := bid.Owner == other.Owner && bid.Key == other.Key
	return (bid.fn != other.fn || sameTurns) && bid.rank < other.rank
}

// needsTurns reports whether the bid competes with own by turns, because its key has no task here
// with whose turns it could run.
func (bid *openBid) needsTurns(own *entry) bool {
	if bid.fn != own.fn {
		return false
	}
	h := bid.fn.queue.find(bid.Owner)
	if h == nil || !h.ready() {
		return true
	}
	k := bid.fn.queue.findKey(bid.Owner, bid.Key)
	return h == own.key.owner && (k == nil || k.classes == 0)
}

// earnTurns credits b for the turn that own gets. Each of its owners without a task here earns one
// turn in each round of the owners here. Its keys earn theirs likewise, within their owner's turns.
func (b *bidder) earnTurns(own *entry) {
	q, h := &own.fn.queue, own.key.owner
	earned := 0.0
	var last *openBid
	for i := range b.bids {
		bid := &b.bids[i]
		if bid.Tasks == 0 || !bid.needsTurns(own) {
			continue
		}
		switch newOwner := last == nil || bid.Owner != last.Owner; {
		case bid.Owner != h.name && newOwner:
			earned += 1 / float64(max(q.owners, 1)) // a tagged task gives its owner no turn there
		case bid.Owner == h.name && (newOwner || bid.Key != last.Key):
			earned += float64(q.weight(bid.Key)) / float64(max(h.turns.weights, 1))
		}
		last = bid
	}
	b.turns = min(b.turns, 1) + earned // a bidder that can't use its turns accrues no credit
}
