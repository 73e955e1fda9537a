package ring

import "math/bits"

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

func (b *bitmap) isEmpty() bool { return len(b.levels) == 0 || b.levels[len(b.levels)-1][0] == 0 }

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
