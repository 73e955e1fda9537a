package ring

// roundRobin is a set of positions with a cursor that goes round them.
type roundRobin struct {
	bitmap
	cursor int // the position that is next
	round  int // how often the cursor has gone round, modulo probeEvery
}

// from returns the first position at or after pos, or else the first of all. It returns -1 if t is empty.
func (t *roundRobin) from(pos int) int {
	if next := t.next(pos); next >= 0 {
		return next
	}
	return t.next(0)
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
