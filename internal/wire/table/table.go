// Package table maps numbers to values. It is faster than a map if the numbers are mostly
// dense: if they count up, or if few are used again and again.
//
//	var t table.Of[flight]
//	t.Add(7).size = 9
//	if f := t.Find(7); f != nil { … }
//	t.Remove(7)
package table

import "iter"

// Of maps numbers to values of type V. The lower bits of a number select its slot in a
// slice; if that slot is taken, the number goes to a map. So dense numbers need no
// hashing and lie side by side, and others cost as much as in a map. At most half of the
// slots are in use. The zero value is an empty table. It must not be used concurrently.
type Of[V any] struct {
	slots    []slot[V] // the length is a power of two
	overflow map[uint64]*slot[V]
	len      int
}

// slot holds the value of the number mark-1. It is empty if mark is zero.
type slot[V any] struct {
	value V
	mark  uint64
}

// mark returns the mark of a slot that holds the number. It is zero for the largest
// number, which therefore always goes to the map.
func mark(number uint64) uint64 { return number + 1 }

// holds reports whether the slot holds the number's value.
func (p *slot[V]) holds(number uint64) bool { return p.mark == mark(number) && p.mark != 0 }

// A table begins with minSlots slots. When it becomes empty and has more than
// maxIdleSlots, it frees them all, so that a peak does not occupy memory for ever.
const (
	minSlots     = 64
	maxIdleSlots = 4096
)

// Len returns how many numbers are in the table.
func (t *Of[V]) Len() int { return t.len }

// at returns the slot that the number's lower bits select.
func (t *Of[V]) at(number uint64) *slot[V] { return &t.slots[number&uint64(len(t.slots)-1)] }

// Find returns a pointer to the number's value, or nil if the number is not in the table.
// The pointer is valid until the next Add or Remove.
func (t *Of[V]) Find(number uint64) *V {
	if t.len == 0 {
		return nil
	}
	if p := t.at(number); p.holds(number) {
		return &p.value
	}
	if p := t.overflow[number]; p != nil {
		return &p.value
	}
	return nil
}

// Add adds a number, which must not be in the table, and returns a pointer to its value,
// which is zero. The pointer is valid until the next Add or Remove.
func (t *Of[V]) Add(number uint64) *V {
	if t.len++; 2*t.len > len(t.slots) {
		t.grow()
	}
	return t.put(number)
}

func (t *Of[V]) put(number uint64) *V {
	p := t.at(number)
	if p.mark != 0 || mark(number) == 0 {
		p = &slot[V]{}
		if t.overflow == nil {
			t.overflow = map[uint64]*slot[V]{}
		}
		t.overflow[number] = p
	}
	p.mark = mark(number)
	return &p.value
}

func (t *Of[V]) grow() {
	old := *t
	t.slots, t.overflow = make([]slot[V], max(minSlots, 2*len(old.slots))), nil
	for number, value := range old.All() {
		*t.put(number) = *value
	}
}

// Remove removes a number, if it is in the table.
func (t *Of[V]) Remove(number uint64) {
	if t.len == 0 {
		return
	}
	if p := t.at(number); p.holds(number) {
		*p = slot[V]{}
	} else if t.overflow[number] != nil {
		delete(t.overflow, number)
	} else {
		return
	}
	if t.len--; t.len == 0 && len(t.slots) > maxIdleSlots {
		*t = Of[V]{}
	}
}

// All yields every number with its value, in no particular order. The loop body must not
// call Add or Remove.
func (t *Of[V]) All() iter.Seq2[uint64, *V] {
	return func(yield func(uint64, *V) bool) {
		for i := range t.slots {
			if p := &t.slots[i]; p.mark != 0 && !yield(p.mark-1, &p.value) {
				return
			}
		}
		for number, p := range t.overflow {
			if !yield(number, &p.value) {
				return
			}
		}
	}
}
