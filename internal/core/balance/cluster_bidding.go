package balance

import (
	"cmp"
	"slices"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// A peer with a backlog gives each slot that becomes free to a task of its own, so it never has
// one to offer. The owner of waiting tasks therefore describes them in bids, and the peer reserves
// a slot if one of them goes before its own next task. This file has the owner's part;
// cluster_bidding_reservations.go has the peer's.

// Bid describes waiting tasks that differ only in their age.
type Bid struct {
	Function   string
	Owner, Key string // as in task.Task
	WorkerTag  string // likewise
	Priority   int
	Durable    bool
	Tasks      int
	// Longest and Shortest are how long the first and the last of them have waited.
	Longest, Shortest time.Duration
	// PayloadBytes is the size of the first one's payload.
	PayloadBytes int32
}

const (
	// maxBidKeys is how many keys of a function have bids.
	maxBidKeys = 64
	// maxSearchedKeys is how many are looked at to find these, since keys at a limit have none.
	maxSearchedKeys = 16 * maxBidKeys
)

// Bids describes the tasks that a remote session would get if it had free slots. The bids of one
// function are adjacent, and so are those of one of its owners and of one of their keys. A bid for
// tagged tasks is the first of its function.
func (bd *Bidding) Bids(now time.Time, ses *Session) (bids []Bid) {
	bd.watching = true
	if ses.index < 0 || !ses.takesTasks() {
		return nil
	}
	for _, o := range ses.offers {
		if e := o.fn.nextTagged(ses); e != nil { // the next one is enough: its assignment renews the bids
			bids = append(bids, bd.bidOf(now, &e.lane().queues[e.task.Priority-task.Urgent]))
		}
		queues := ses.acceptedQueues(o.fn)
		if bd.core.withholdsDurables(o.fn) {
			queues &^= durableQueues
		}
		next := bd.core.next(o.fn, queues, ses.capacity())
		if next == nil || !bd.core.Handovers.mayHandOver(now, next) {
			// older tasks wait behind it, so a slot would stay unused
			continue
		}
		for _, k := range o.fn.queue.readyKeys(next.key) {
			for i, q := range k.each {
				if queues&(1<<i) != 0 && ses.capacity().Accepts(&q.head.task, q.head.size) &&
					bd.core.Handovers.mayHandOver(now, q.head) {
					bids = append(bids, bd.bidOf(now, q))
				}
			}
		}
	}
	return bids
}

// readyKeys returns first and some other keys with tasks that no limit holds back, by owner.
func (s *fairQueue) readyKeys(first *keyQueue) []*keyQueue {
	keys := []*keyQueue{first}
	for _, k := range s.activeKeys[:min(len(s.activeKeys), maxSearchedKeys)] {
		if k != first && k.classes != 0 && len(keys) < maxBidKeys {
			keys = append(keys, k)
		}
	}
	slices.SortFunc(keys, func(a, b *keyQueue) int {
		return cmp.Or(cmp.Compare(a.owner.name, b.owner.name), cmp.Compare(a.name, b.name))
	})
	return keys
}

func (bd *Bidding) bidOf(now time.Time, q *queue) Bid {
	t := &q.head.task
	fresh := bd.core.rankOf(t, now)
	waited := func(e *entry) time.Duration { return time.Duration(max(clock.Plus(fresh, -e.rank), 0)) }
	return Bid{
		Function: t.Function, Owner: t.Owner, Key: t.Key, Priority: t.Priority, Durable: q.head.d != nil,
		Tasks: q.len, Longest: waited(q.head), Shortest: waited(q.tail), PayloadBytes: q.head.size,
		WorkerTag: t.WorkerTag(),
	}
}

// Bidding holds the bids of other balancers, and the slots that are reserved for them.
type Bidding struct {
	core *State

	// As an owner:
	watching bool // Bids was called, and no task has begun to wait since
	// As a peer:
	bidders   []*bidder // those that were served last are last
	submitted bool      // a bid is for submitted tasks

	hasChanged bool // see Changed
}

// tasksWait records that tasks of f, which peers offer, may have begun to wait.
func (bd *Bidding) tasksWait(f *function) {
	hasReadyTasks := f.queue.first != nil || f.queue.targets != nil
	if bd.watching && hasReadyTasks {
		bd.watching, bd.hasChanged = false, true
	}
}

// Changed reports whether, since its last call, a slot was reserved or the result of Bids may
// have grown. It reports the latter only once for each call of Bids.
func (bd *Bidding) Changed() bool {
	was := bd.hasChanged
	bd.hasChanged = false
	return was
}

// valid reports whether a bid of another balancer can be compared with the tasks here.
func (b *Bid) valid() bool {
	return b.Tasks > 0 && b.Priority >= task.Urgent && b.Priority <= task.Idle && b.Shortest >= 0 &&
		b.Longest >= b.Shortest
}
