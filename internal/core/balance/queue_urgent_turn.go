package balance

import (
	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// By rank alone, a backlog that is old enough goes before every new urgent task. So each assignment of
// another priority lets one urgent task overtake. The assignment after that goes by rank again, so
// no task starves.
//
// The queue of each key has such a turn for its own tasks. Each session has one for the choice
// between its functions, and between these and the bids of other balancers. The share of submitted
// tasks comes first, and so do the turns of owners and keys.

// urgentQueues are the queues of task.Urgent in all classes.
const urgentQueues = allQueues / classQueues

// The classes of tasks that every session accepts, and all classes of submitted tasks.
const (
	plainClasses     classSet = 0b00000011
	submittedClasses classSet = 0b01010101
)

// urgentTurn says whether an urgent task goes next, whatever its rank.
type urgentTurn struct {
	// over has the classes whose next tasks it overtakes. A class that only some assignments are open
	// to must earn that by an assignment of its own: these could otherwise all fall on the urgent turn.
	over classSet
}

// pass records an assignment. byShare says that only submitted tasks could get it.
func (t *urgentTurn) pass(priority int, class classSet, byShare bool) {
	affected := ^classSet(0)
	if byShare {
		affected = submittedClasses
	}
	if priority == task.Urgent {
		t.over &^= affected
	} else {
		t.over |= (plainClasses | class) & affected
	}
}

// overtakes reports whether an urgent task goes before a task of this priority and class.
func (t urgentTurn) overtakes(priority int, class classSet) bool {
	return priority != task.Urgent && t.over&class != 0
}

func (e *entry) class() classSet { return 1 << (e.queueIndex() / priorities) }

func (b *Bid) class() classSet { return 1 << btoi(b.Durable) }

// passUrgentTurns records that ses gets the queued task e. Call it before updateSubmitCredit.
func (s *State) passUrgentTurns(e *entry, ses *Session) {
	class, byShare := e.class(), s.submittedFirst() && e.d == nil
	e.key.urgent.pass(e.task.Priority, class, byShare)
	ses.urgent.pass(e.task.Priority, class, byShare)
}

// next is priorityQueues.head, but it respects the turn of urgent tasks.
func (k *keyQueue) next(of queueSet, limit ring.Capacity) *entry {
	e := k.head(of, limit)
	if e == nil || k.occupied&urgentQueues == 0 || !k.urgent.overtakes(e.task.Priority, e.class()) {
		return e
	}
	if urgent := k.head(of&urgentQueues, limit); urgent != nil {
		return urgent
	}
	return e
}

// urgentBeside returns the first urgent task that ses may get from the key of head, or nil. head is the
// next task of its function. If the urgent task is cold, urgentBeside asks for it and returns nil.
func (s *State) urgentBeside(head *entry, ses *Session) *entry {
	of := head.key.occupied & urgentQueues
	if of == 0 || head.isTagged() { // a tagged head has already been compared with the urgent tasks of its key
		return nil
	}
	if s.withholdsDurables(head.fn) || s.submittedFirst() && head.d == nil {
		of &^= durableQueues
	}
	e := head.key.head(of&ses.acceptedQueues(head.fn), ses.capacity())
	if e != nil && e.isPlaceholder() {
		s.Pager.want(e.fn.shelves[e.queueShelf()])
		return nil
	}
	return e
}

// urgentGoesFirst reports whether the turn of ses lets urgent overtake oldest. Within one function, the
// turn of the key decides instead, unless bids may keep that from advancing.
func (s *State) urgentGoesFirst(ses *Session, urgent, oldest *entry) bool {
	if urgent.fn == oldest.fn && len(s.Bidding.bidders) == 0 || s.shareForbids(urgent.d != nil, oldest) {
		return false
	}
	return ses.urgent.overtakes(oldest.task.Priority, oldest.class())
}

// shareForbids reports whether the share of submitted tasks keeps a task from overtaking other.
func (s *State) shareForbids(durable bool, other *entry) bool {
	return durable && other.d == nil && s.submittedFirst()
}

// urgentBid returns an urgent bid that gets a free slot by the turn of ses, or nil. own is as for winner.
func (bd *Bidding) urgentBid(ses *Session, own *entry) (*bidder, *openBid) {
	if own == nil && ses.urgent.over == 0 || own != nil && !ses.urgent.overtakes(own.task.Priority, own.class()) {
		return nil, nil
	}
	eligible := func(bid *openBid) bool {
		if bid.Priority != task.Urgent || !ses.mayReserveFor(bid) {
			return false
		}
		if own == nil {
			return !bid.Durable || !bd.core.submittedFirst() || !bd.submitted
		}
		return bid.competesByRank(own) && !bd.core.shareForbids(bid.Durable, own)
	}
	for _, b := range bd.bidders {
		if bid := bd.bestBid(b, eligible); bid != nil {
			return b, bid
		}
	}
	return nil, nil
}
