package balance

import (
	"math/bits"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// priorityQueues holds the waiting tasks of one function, owner and key. Each priority
// has separate queues for tasks that must not block others: durable tasks, which can't be
// assigned while the store fails; big tasks, which some sessions of the function don't
// accept (entry.big); and suspects, which can't be given to a session that has one on
// trial.
//
// The next task is the head with the lowest rank, and each queue is in order of rank. A
// rank is the time from which a task may run, plus Options.Aging for each step of
// priority. So an IDLE task goes before an URGENT one that came more than four agings
// later, and no task starves. A retry after a failure gets a new rank; a task that was
// lost or returned unfinished keeps its rank, and with it its place, and so does a run (run_place.go).
// URGENT tasks also get every second assignment; see urgentTurn.
type priorityQueues struct {
	plain    [2 * priorities]queue
	rare     *rareQueues // nil until it is needed
	occupied queueSet    // the queues that are not empty
	backlog
}

// rareQueues is the part of priorityQueues that few keys need.
type rareQueues struct {
	// restricted has the classes of big tasks and suspects. Each is nil until it is used, since a batch of runs
	// can have a key for each task.
	restricted [6]*[priorities]queue
	landmarks  landmarks
	lanes      keyLanes
}

func (l *priorityQueues) ensureRare() *rareQueues {
	if l.rare == nil {
		l.rare = &rareQueues{}
	}
	return l.rare
}

// backlog counts tasks and their bytes; submitted and submittedBytes are those that are
// not durable.
type backlog struct{ len, bytes, submitted, submittedBytes int }

func (l *backlog) add(e *entry, sign int) {
	l.len += sign
	l.bytes += sign * e.bytes
	if e.d == nil {
		l.submitted += sign
		l.submittedBytes += sign * e.bytes
	}
}

// queueSet is a set of queues, a bit for each.
type queueSet uint64

const (
	priorities = task.Idle - task.Urgent + 1

	// The queues of a class are adjacent, and the bits of its number say durable, big and suspect.
	allQueues     queueSet = 1<<(classes*priorities) - 1
	durableQueues          = classQueues<<(1*priorities) | classQueues<<(3*priorities) |
		classQueues<<(5*priorities) | classQueues<<(7*priorities)
	bigQueues = classQueues<<(2*priorities) | classQueues<<(3*priorities) |
		classQueues<<(6*priorities) | classQueues<<(7*priorities)
	suspectQueues = allQueues &^ (1<<(4*priorities) - 1)
)

// queueIndex returns the index of the queue that e belongs in.
func (e *entry) queueIndex() int {
	i := e.task.Priority - task.Urgent
	if e.d != nil {
		i += priorities
	}
	if e.big {
		i += 2 * priorities
	}
	if e.suspect() {
		i += 4 * priorities
	}
	return i
}

// at returns the queue with an index, or nil if it is not allocated.
func (l *priorityQueues) at(i int) *queue {
	switch {
	case i < len(l.plain):
		return &l.plain[i]
	case l.rare == nil:
		return nil
	}
	class := l.rare.restricted[(i-len(l.plain))/priorities]
	if class == nil {
		return nil
	}
	return &class[i%priorities]
}

// findOrAdd returns the queue with an index and allocates it if necessary.
func (l *priorityQueues) findOrAdd(i int) *queue {
	if q := l.at(i); q != nil {
		return q
	}
	l.ensureRare().restricted[(i-len(l.plain))/priorities] = &[priorities]queue{}
	return l.at(i)
}

// each yields the queues that are not empty, with their indices.
func (l *priorityQueues) each(yield func(int, *queue) bool) {
	for m := l.occupied; m != 0; m &= m - 1 {
		i := bits.TrailingZeros64(uint64(m))
		if !yield(i, l.at(i)) {
			return
		}
	}
}

func (l *priorityQueues) pushBack(e *entry) {
	l.findOrAdd(e.queueIndex()).pushBack(e)
	l.added(e)
}

// insert puts e into its queue in order of rank. near is a task of that queue that is probably beside
// the place, or nil.
func (l *priorityQueues) insert(e, near *entry) {
	q := l.findOrAdd(e.queueIndex())
	switch {
	case near != nil && e.fitsBetween(near, near.next):
		q.insertBefore(e, near.next)
	case near != nil && e.fitsBetween(near.prev, near):
		q.insertBefore(e, near)
	default:
		q.insertBefore(e, l.successor(q, e))
	}
	l.added(e)
}

// fitsBetween reports whether e belongs between two neighbours; nil is an end of the queue.
func (e *entry) fitsBetween(prev, next *entry) bool {
	return (prev == nil || prev.before(e)) && (next == nil || !next.before(e))
}

func (l *priorityQueues) added(e *entry) {
	l.occupied |= 1 << e.queueIndex()
	l.add(e, 1)
}

func (l *priorityQueues) remove(e *entry) {
	i := e.queueIndex()
	q := l.at(i)
	if e.landmark {
		l.landmarks().remove(e)
	}
	q.remove(e)
	if q.head == nil {
		l.occupied &^= 1 << i
	}
	l.add(e, -1)
}

// head returns the next task of the given queues, or nil. It skips queues whose first
// task the limit does not accept.
func (l *priorityQueues) head(of queueSet, limit ring.Capacity) *entry {
	var best *entry
	for m := l.occupied & of; m != 0; m &= m - 1 {
		head := l.at(bits.TrailingZeros64(uint64(m))).head
		if (best == nil || head.before(best)) && (!head.big || limit.Accepts(&head.task, head.size)) {
			best = head
		}
	}
	return best
}

// before orders tasks by rank, then by order of acceptance.
func (e *entry) before(other *entry) bool {
	return e.rank < other.rank || e.rank == other.rank && e.seq < other.seq
}

// maxAging limits the aging, so that ranks up to the year 2162 fit into 64 bits and no
// two priorities get the same rank.
const maxAging = 50 * 365 * 24 * time.Hour

// rankOf returns the rank of a task that may run from the given time on.
func (s *State) rankOf(t *task.Task, from time.Time) int64 {
	return clock.Plus(clock.Nanos(from), int64(t.Priority-task.DefaultPriority)*int64(min(s.opt.Aging, maxAging)))
}

// creditPerTask is one task in the unit of State.submitCredit.
const creditPerTask = 100

// goesBefore orders the next tasks of two functions, for a session.
func (s *State) goesBefore(e, other *entry, ses *Session) bool {
	if s.submittedFirst() && (e.d == nil) != (other.d == nil) {
		return e.d == nil
	}
	return e.standsFor(ses).before(other.standsFor(ses))
}

// submittedFirst reports whether submitted tasks go before durable ones, whatever their
// rank.
func (s *State) submittedFirst() bool {
	return s.submitCredit >= creditPerTask || s.opt.SubmitShare >= 100
}

// updateSubmitCredit updates the credit of submitted tasks when a task is assigned: each
// durable task that goes before a waiting submitted one adds to it. Without that, a
// backlog of durable tasks, which are older, would go before all submitted ones.
func (s *State) updateSubmitCredit(durable bool) {
	share := s.opt.SubmitShare
	switch {
	case !durable:
		s.submitCredit = max(0, s.submitCredit-creditPerTask)
	case 0 < share && share < 100 && (s.counts.queuedSubmitted > 0 || s.Bidding.submitted):
		each := creditPerTask * share / (100 - share)
		s.submitCredit = min(s.submitCredit+each, creditPerTask+each) // the credit does not accumulate
	}
}

// acceptedQueues returns the queues of f from which a session with a free slot may get
// tasks. A peer does not run suspects apart from other tasks, so it gets only those that
// the workers here may not take.
func (ses *Session) acceptedQueues(f *function) queueSet {
	switch {
	case !ses.takesSuspects():
		return allQueues &^ suspectQueues
	case ses.remote() && f.ring.HasWorkers():
		return allQueues &^ (suspectQueues &^ bigQueues)
	}
	return allQueues
}
