package ring

// roundRobin is a set of positions with a cursor that goes round them.
type roundRobin struct {
	bitmap
	cursor int // the position that is next
	round  int // how often the cursor has gone round, modulo probeEvery
}

// Next returns the worker's session that is free and has the turn, or nil. The turn moves only in Advance.
func (r *Ring[S]) Next() *S { return r.inTurn(&r.free) }

// inTurn returns the first member of t at or after the cursor, or else the first of all. It returns nil if t is empty.
func (r *Ring[S]) inTurn(t *roundRobin) *S {
	if r.prefersSome() { // a failing or congested worker gets fewer turns
		if s := r.nextPreferred(t, t.has); s != nil {
			return s
		}
	}
	pos := t.next(t.cursor)
	if pos < 0 {
		pos = t.next(0)
	}
	if pos < 0 {
		return nil
	}
	return r.places[pos].session
}

// advance moves the cursor past the member at pos, which has got a task. size is the number of positions in the ring.
func (t *roundRobin) advance(pos, size int) {
	isLast := pos == size-1
	if pos < t.cursor || isLast {
		t.round = (t.round + 1) % probeEvery
	}
	t.cursor = pos + 1
	if isLast {
		t.cursor = 0
	}
}

// each yields the positions from the cursor on, and then all of them.
func (t *roundRobin) each(yield func(int) bool) {
	for _, from := range [2]int{t.cursor, 0} {
		for pos := t.next(from); pos >= 0; pos = t.next(pos + 1) {
			if !yield(pos) {
				return
			}
		}
	}
}
