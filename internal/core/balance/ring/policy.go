package ring

import "reparto/internal/core/task"

// A policy may give a task to another member than the one whose turn it is. It never makes a task wait. Round-robin
// needs none. To add a policy, write its file, and name it in SetBalance.
type policy[S any] interface {
	// Choose returns the position of a member that takes the task. turn is that of the member whose turn it is.
	Choose(r *Ring[S], q Request, turn int) (pos int)
}

// Worker is what a policy must know of a session. Only Used changes.
type Worker struct {
	ID string
	// Used counts the tasks of all its functions.
	Used, Slots int
}

// balancing is the part of a Ring that exists only under a policy.
type balancing[S any] struct {
	policy    policy[S]
	describe  func(*S) Worker
	standings []standing // by position; stale at a hole

	spare int    // the position after the last member that has got a task out of turn
	turns uint64 // how often the turn has moved
}

// standing is what the policies remember of a member.
type standing struct {
	idHash   uint64
	unproven int32 // the slots that it has yet to earn; see StartSlowly
	failures uint8 // a bit for each of its last eight answers; see NoteAnswer
}

// SetBalance chooses the policy.
func (r *Ring[S]) SetBalance(b task.Balance, describe func(*S) Worker) {
	var p policy[S]
	switch b {
	case task.RoundRobin:
		r.balancing = nil
		return
	case task.LeastBusy:
		p = leastBusy[S]{}
	case task.ByKey:
		p = byKey[S]{}
	}
	r.balancing = &balancing[S]{policy: p, describe: describe}
	for pos := range r.Members {
		r.addStanding(pos)
	}
}

// HasPolicy reports whether the ring has another policy than round-robin.
func (r *Ring[S]) HasPolicy() bool { return r.balancing != nil }

func (r *Ring[S]) addStanding(pos int) {
	b := r.balancing
	if b == nil {
		return
	}
	for len(b.standings) <= pos {
		b.standings = append(b.standings, standing{})
	}
	b.standings[pos] = standing{idHash: hash(r.worker(pos).ID)}
}

func (r *Ring[S]) worker(pos int) Worker { return r.balancing.describe(r.places[pos].session) }

// StartSlowly is for a member that joins a busy pool. It is the least busy, and would get every task until it has
// caught up, while its caches are cold. So it counts as the least busy only while it runs no more tasks than it has
// finished. It still gets its turns and its keys.
func (r *Ring[S]) StartSlowly(pos int) {
	if b := r.balancing; b != nil {
		b.standings[pos].unproven = int32(r.worker(pos).Slots)
	}
}

// NoteAnswer records whether an attempt at a member has succeeded.
func (r *Ring[S]) NoteAnswer(pos int, succeeded bool) {
	if r.balancing == nil {
		return
	}
	s := &r.balancing.standings[pos]
	s.failures <<= 1
	if succeeded {
		s.unproven = max(s.unproven-1, 0)
	} else {
		s.failures |= 1
	}
}

// mayChoose reports whether a policy may give a task to a member out of turn.
func (r *Ring[S]) mayChoose(pos int, q Request) bool {
	isAvoided := r.places[pos].congested || r.isPassedOver(pos) || r.isMovedFrom(pos, q)
	return !isAvoided && r.takes(pos, q)
}

// advance is Ring.Advance under a policy. Whichever member gets the task, the turn moves by one. So each member has a
// turn in each round, in which it can show that it has recovered.
func (b *balancing[S]) advance(r *Ring[S], pos int, k Kind) {
	b.turns++
	turn := r.inTurn(Request{Kind: k})
	if turn < 0 { // a slot that was just freed has got the task
		turn = pos
	}
	if turn != pos {
		b.spare = pos + 1
	}
	r.turnsOf(k).advance(turn, len(r.places))
}
