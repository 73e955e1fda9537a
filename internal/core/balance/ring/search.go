package ring

import "reparto/internal/core/task"

// Kind says which turn a task takes.
type Kind struct {
	// Big is the result of Classify.
	Big bool
	// Suspect says that the task may have ended a worker, and must not run beside another such task.
	Suspect bool
}

// Request is what a Ring must know of a task. The zero Request is for an ordinary task without a key.
type Request struct {
	Kind
	// Key is for task.ByKey and SetMovedKey. It is empty if one member is as good as another.
	Key string

	size     int32    // only of a big task
	excluded Capacity // likewise; see excludedBy
}

// NewRequest returns that of a task of this size.
func NewRequest(t *task.Task, size int32, k Kind, key string) Request {
	if !k.Big {
		return Request{Kind: k, Key: key}
	}
	return Request{Kind: k, Key: key, size: size, excluded: excludedBy(t)}
}

// HasFree reports whether a worker is free for an ordinary task.
func (r *Ring[S]) HasFree() bool { return !r.free.isEmpty() }

// HasFreeForSuspect reports whether a free worker has no suspect on trial.
func (r *Ring[S]) HasFreeForSuspect() bool { return !r.withoutTrial.isEmpty() }

// Next returns the session of the free worker that should get a task, or nil. The turn moves only in Advance.
func (r *Ring[S]) Next(q Request) *S {
	var pos int
	takesExactTurns := r.balancing == nil && r.counts.movedKeys == 0 && !r.prefersSome()
	if takesExactTurns && q.Kind == (Kind{}) { // the usual case
		pos = r.free.from(r.free.cursor)
	} else {
		pos = r.choose(q)
	}
	if pos < 0 {
		return nil
	}
	return r.places[pos].session
}

// choose returns the position of the member that should get a task, or -1.
func (r *Ring[S]) choose(q Request) int {
	pos := r.inTurn(q)
	if pos < 0 {
		return -1
	}
	if r.balancing != nil {
		pos = r.balancing.policy.Choose(r, q, pos)
	}
	if r.isMovedFrom(pos, q) {
		return r.substituteFor(pos, q)
	}
	return pos
}

func (r *Ring[S]) turnsOf(k Kind) *roundRobin {
	switch {
	case k.Big:
		return &r.aboveLimit
	case k.Suspect:
		return &r.withoutTrial
	}
	return &r.free
}

// takes reports whether the member at pos is free and accepts a task.
func (r *Ring[S]) takes(pos int, q Request) bool {
	if q.Suspect && !r.withoutTrial.has(pos) {
		return false
	}
	if !q.Big {
		return r.free.has(pos)
	}
	c := r.places[pos].Capacity
	return r.aboveLimit.has(pos) && Accepts(c.Bytes(), q.size) && c&q.excluded == 0
}

// inTurn returns the position of the member that takes a task and has the turn, or -1.
func (r *Ring[S]) inTurn(q Request) int {
	t := r.turnsOf(q.Kind)
	if r.prefersSome() {
		if pos := r.search(t, q, true); pos >= 0 {
			return pos
		}
	}
	return r.search(t, q, false)
}

// search returns the first member that takes a task in the rest of the present round of t, or in the next round; -1
// if there is none. With onlyPreferred, it skips the members that are congested, or are passed over in that round.
func (r *Ring[S]) search(t *roundRobin, q Request, onlyPreferred bool) int {
	for ahead, from := range [2]int{t.cursor, 0} {
		members := &t.bitmap
		isProbe := (t.round+ahead)%probeEvery == 0
		if onlyPreferred && r.PassesOver() && !isProbe {
			members = &r.preferred
		}
		for pos := members.next(from); pos >= 0; pos = members.next(pos + 1) {
			skipped := onlyPreferred && r.places[pos].congested
			if !skipped && r.takes(pos, q) {
				return pos
			}
		}
	}
	return -1
}
