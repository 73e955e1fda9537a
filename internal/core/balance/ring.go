package balance

import "math/bits"

// ring gives turns to the sessions that offer one function. Each member keeps its
// position until it leaves; the turn goes round the positions and skips members that
// are not free. In one round each member that stays free gets exactly one task, even if
// others join or leave meanwhile.
type ring struct {
	members       []*Session // by position; nil if unused
	holes         []int
	free          roundRobin // members with a free slot
	withoutTrial  roundRobin // those of them that have no suspect on trial
	remote        roundRobin // remote members with a free slot; no other set has these
	active        int        // members that are not draining
	activeRemotes int        // those of them that are remote
	payloadLimits            // which tasks the members accept
}

// roundRobin is a set of positions with a cursor that goes round them.
type roundRobin struct {
	bitmap
	cursor int // the position that is next
}

// join gives the session a position, which is not free yet.
func (r *ring) join(s *Session) int {
	r.active++
	r.memberJoined(s)
	if s.remote() {
		r.activeRemotes++
		r.remote.grow(len(r.members) + 1)
	}
	if n := len(r.holes); n > 0 {
		pos := r.holes[n-1]
		r.holes = r.holes[:n-1]
		r.members[pos] = s
		return pos
	}
	r.members = append(r.members, s)
	r.free.grow(len(r.members))
	r.withoutTrial.grow(len(r.members))
	if r.selective() {
		r.aboveLimit.grow(len(r.members))
	}
	if len(r.remote.levels) > 0 {
		r.remote.grow(len(r.members))
	}
	return len(r.members) - 1
}

// leave releases a position. If it had the turn, the next free one gets it.
func (r *ring) leave(pos int) {
	if r.members[pos].remote() {
		r.remote.clear(pos)
	} else {
		r.setFree(pos, false, false)
	}
	r.memberLeft(r.members[pos])
	r.members[pos] = nil
	r.holes = append(r.holes, pos)
}

// setFree records whether the member at pos, which is not remote, may get a task, and
// whether it may get a suspect.
func (r *ring) setFree(pos int, free, withoutTrial bool) {
	r.free.put(pos, free)
	r.withoutTrial.put(pos, free && withoutTrial)
	if r.selective() {
		r.setAboveLimit(pos, free)
	}
}

// next returns the free member that has the turn, or nil. The turn moves on only in
// advance.
func (r *ring) next() *Session { return r.memberAt(&r.free) }

// nextWithoutTrial is next among the members that have no suspect on trial.
func (r *ring) nextWithoutTrial() *Session { return r.memberAt(&r.withoutTrial) }

func (r *ring) memberAt(t *roundRobin) *Session {
	pos := t.next(t.cursor)
	if pos < 0 {
		pos = t.next(0)
	}
	if pos < 0 {
		return nil
	}
	return r.members[pos]
}

// advance moves the turn on after the member at pos has got e. Suspects and big tasks
// have turns of their own: with a common turn, the members after one that takes such
// tasks would get more of the other tasks than those before it.
func (r *ring) advance(pos int, e *entry) {
	t := &r.free
	switch {
	case e.big:
		t = &r.aboveLimit
	case e.suspect():
		t = &r.withoutTrial
	}
	t.cursor = pos + 1
	if t.cursor >= len(r.members) {
		t.cursor = 0
	}
}

// bitmap is a set of small integers. levels[0] has one bit for each; a bit in
// levels[n+1] says that a word in levels[n] is not zero.
type bitmap struct{ levels [][]uint64 }

func (b *bitmap) grow(size int) {
	for n := 0; ; n++ {
		words := (size + 63) / 64
		if n == len(b.levels) {
			b.levels = append(b.levels, nil)
			if n > 0 { // summarize the level below
				b.levels[n] = make([]uint64, words)
				for i, w := range b.levels[n-1] {
					if w != 0 {
						b.levels[n][i/64] |= 1 << (i % 64)
					}
				}
			}
		}
		for len(b.levels[n]) < words {
			b.levels[n] = append(b.levels[n], 0)
		}
		if words <= 1 {
			return
		}
		size = words
	}
}

func (b *bitmap) put(i int, in bool) {
	if in {
		b.set(i)
	} else {
		b.clear(i)
	}
}

func (b *bitmap) set(i int) {
	for n := range b.levels {
		b.levels[n][i/64] |= 1 << (i % 64)
		i /= 64
	}
}

func (b *bitmap) clear(i int) {
	for n := range b.levels {
		b.levels[n][i/64] &^= 1 << (i % 64)
		if b.levels[n][i/64] != 0 {
			return
		}
		i /= 64
	}
}

func (b *bitmap) has(i int) bool {
	return len(b.levels) > 0 && i/64 < len(b.levels[0]) && b.levels[0][i/64]&(1<<(i%64)) != 0
}

// next returns the smallest member that is at least from, or -1.
func (b *bitmap) next(from int) int {
	for n := range b.levels {
		word := from / 64
		if word >= len(b.levels[n]) {
			return -1
		}
		if w := b.levels[n][word] >> (from % 64); w != 0 {
			return b.lowest(n, from+bits.TrailingZeros64(w))
		}
		from = word + 1 // search the words after this one, a level up
	}
	return -1
}

// lowest descends from bit i of level n to the smallest member below it.
func (b *bitmap) lowest(n, i int) int {
	for ; n > 0; n-- {
		i = i*64 + bits.TrailingZeros64(b.levels[n-1][i])
	}
	return i
}
