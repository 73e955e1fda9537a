package ring

import "math/bits"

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

// find returns the compared member with the least apparent share. Equal ones win in turn. In a ring of more than
// maxCompared, it draws members from all over the ring: neighbours have joined together, and often hang together.
func (leastBusy[S]) find(r *Ring[S], q Request, turn int) (best int, least float64) {
	b, free := r.balancing, r.turnsOf(q.Kind)
	best, least = turn, b.standings[turn].apparentShare(r.worker(turn))
	isLarge := r.workers() > maxCompared
	steps, from := r.workers(), b.spare
	if isLarge {
		steps = maxCompared - 1
	}
	for i := 0; i < steps && least > 0; i++ {
		if isLarge {
			drawn, _ := bits.Mul64(mix(b.turns*maxCompared+uint64(i)), uint64(len(r.places)))
			from = int(drawn)
		}
		pos := free.from(from)
		from = pos + 1
		s, w := &b.standings[pos], r.worker(pos)
		share := s.apparentShare(w)
		if share < least && s.hasEarnedMore(w) && r.mayChoose(pos, q) {
			best, least = pos, share
		}
	}
	return best, least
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
