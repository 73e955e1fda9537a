package ring

import (
	"iter"
	"math/bits"
)

// leastBusy gives a task to the member with the smallest share of its slots in use. The member whose turn it is
// keeps the task unless another is less busy.
type leastBusy[S any] struct{}

// maxCompared is how many members are compared for a task, with the one whose turn it is.
const maxCompared = 16

// Choose implements policy.
func (p leastBusy[S]) Choose(r *Ring[S], q Request, turn int) int {
	w := r.worker(turn)
	if w.Used == 0 {
		return turn
	}
	pos, share := p.find(r, q, turn)
	if share < float64(w.Used)/float64(w.Slots) {
		return pos
	}
	return turn
}

// find returns the candidate with the least apparent share, or turn if none has less than that member.
func (p leastBusy[S]) find(r *Ring[S], q Request, turn int) (best int, least float64) {
	standings := r.balancing.standings
	best, least = turn, standings[turn].apparentShare(r.worker(turn))
	for pos := range p.candidates(r, q) {
		if least <= 0 {
			break
		}
		s, w := &standings[pos], r.worker(pos)
		share := s.apparentShare(w)
		if share < least && s.hasEarnedMore(w) && r.mayChoose(pos, q) {
			best, least = pos, share
		}
	}
	return best, least
}

// candidates yields the free members to compare: all of a small ring, and a sample of a large one.
func (p leastBusy[S]) candidates(r *Ring[S], q Request) iter.Seq[int] {
	return func(yield func(pos int) bool) {
		if r.workers() <= maxCompared {
			p.scan(r, q, yield)
		} else {
			p.sample(r, q, yield)
		}
	}
}

// scan yields each free member at least once. It begins at balancing.spare, so that equal members win in turn.
func (leastBusy[S]) scan(r *Ring[S], q Request, yield func(pos int) bool) {
	free, from := r.turnsOf(q.Kind), r.balancing.spare
	for range r.workers() {
		pos := free.from(from)
		if !yield(pos) {
			return
		}
		from = pos + 1
	}
}

// sample yields free members from all over the ring, because neighbours have joined together, and often hang together.
func (leastBusy[S]) sample(r *Ring[S], q Request, yield func(pos int) bool) {
	free, seed := r.turnsOf(q.Kind), r.balancing.turns*maxCompared
	for i := range uint64(maxCompared - 1) {
		drawn, _ := bits.Mul64(mix(seed+i), uint64(len(r.places))) // below len(r.places)
		if !yield(free.from(int(drawn))) {
			return
		}
	}
}

// apparentShare returns the share of its slots that a member uses, raised by its latest failures. Otherwise a member
// that fails at once would be the least busy, and get nearly all tasks. If all its answers were failures, the share is
// +Inf, and the member gets only its turns.
func (s *standing) apparentShare(w Worker) float64 {
	used := float64(w.Used)
	if s.failures != 0 {
		successes := bits.OnesCount8(^s.failures)
		used = (used+1)*8/float64(successes) - 1
	}
	return used / float64(w.Slots)
}

// hasEarnedMore reports whether a member may get a further task out of turn; see StartSlowly.
func (s *standing) hasEarnedMore(w Worker) bool { return w.Used <= w.Slots-int(s.unproven) }
