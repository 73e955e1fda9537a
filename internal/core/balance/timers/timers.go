// Package timers orders tasks by the time at which each next needs attention.
package timers

import (
	"fmt"
	"time"
)

// Heap is a binary heap of timers. Each has an ID, which is a small number such as the index of its task,
// and can be changed or removed by that. The zero Heap is empty.
//
// Most tasks have the same timeout, so a new timer usually belongs at the end and costs one comparison.
// And most finish long before their timers expire. So Remove only empties a place; when more than half of
// the places are empty, all of these are removed at once. A removal then costs a few steps on average,
// instead of a walk through the heap.
type Heap struct {
	heap   []timer // no timer is sooner than its parent
	places []int32 // by ID: the index of its timer in heap, from 1; 0: it has none
	empty  int     // the number of empty places in heap; at most half of them
}

type timer struct {
	wake time.Time
	id   uint32
	used bool // false: the place is empty
}

// New returns a Heap with memory for n timers, whose IDs are below n.
func New(n int) Heap {
	heap, places := make([]timer, n), make([]int32, n)
	clear(heap) // so that the system provides the memory now
	clear(places)
	return Heap{heap: heap[:0], places: places[:0]}
}

// MoveTo makes h use the memory of an empty Heap, unless it has outgrown that.
func (h *Heap) MoveTo(room Heap) {
	if len(h.heap) < cap(room.heap) && len(h.places) <= cap(room.places) {
		h.heap = append(room.heap, h.heap...)
		h.places = append(room.places, h.places...)
	}
}

// Len returns the number of timers.
func (h *Heap) Len() int { return len(h.heap) - h.empty }

// Size returns how many places the heap has, and how many it has memory for.
func (h *Heap) Size() (places, capacity int) { return len(h.heap), cap(h.heap) }

// Next returns a time before which no timer is due; zero if there is none.
func (h *Heap) Next() time.Time {
	if len(h.heap) == 0 {
		return time.Time{}
	}
	return h.heap[0].wake
}

// Wake returns the time of a timer, or false if there is none with this ID.
func (h *Heap) Wake(id uint32) (wake time.Time, set bool) {
	if int(id) >= len(h.places) || h.places[id] == 0 {
		return wake, false
	}
	return h.heap[h.places[id]-1].wake, true
}

// Due returns the earliest timer that is due by now, or false. The caller must then change or remove it.
func (h *Heap) Due(now time.Time) (id uint32, due bool) {
	for len(h.heap) > 0 && !h.heap[0].wake.After(now) {
		if h.heap[0].used {
			return h.heap[0].id, true
		}
		last := len(h.heap) - 1
		h.put(0, h.heap[last])
		h.heap = h.heap[:last]
		h.empty--
		if last > 0 {
			h.down(0)
		}
	}
	return 0, false
}

// Set adds a timer, or changes its time.
func (h *Heap) Set(id uint32, wake time.Time) {
	for int(id) >= len(h.places) {
		h.places = append(h.places, 0)
	}
	if h.places[id] == 0 {
		h.heap = append(h.heap, timer{wake, id, true})
		h.up(len(h.heap) - 1)
		return
	}
	i := int(h.places[id] - 1)
	if h.heap[i].wake.Equal(wake) {
		return
	}
	h.heap[i].wake = wake
	h.up(i)
	h.down(int(h.places[id] - 1))
}

// Remove removes a timer, if there is one with this ID.
func (h *Heap) Remove(id uint32) {
	if int(id) >= len(h.places) || h.places[id] == 0 {
		return
	}
	h.heap[h.places[id]-1].used = false
	h.places[id] = 0
	h.empty++
	if h.empty > len(h.heap)/2 {
		h.sweep()
	}
}

// sweep removes the empty places.
func (h *Heap) sweep() {
	left := h.heap[:0]
	for _, t := range h.heap {
		if t.used {
			left = append(left, t)
			h.places[t.id] = int32(len(left))
		}
	}
	h.heap, h.empty = left, 0
	for i := len(left)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h *Heap) up(i int) {
	t := h.heap[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !t.wake.Before(h.heap[parent].wake) {
			break
		}
		h.put(i, h.heap[parent])
		i = parent
	}
	h.put(i, t)
}

func (h *Heap) down(i int) {
	t, at := h.heap[i], i
	for {
		child := 2*i + 1
		if child >= len(h.heap) {
			break
		}
		if child+1 < len(h.heap) && h.heap[child+1].wake.Before(h.heap[child].wake) {
			child++
		}
		if !h.heap[child].wake.Before(t.wake) {
			break
		}
		h.put(i, h.heap[child])
		i = child
	}
	if i != at {
		h.put(i, t)
	}
}

func (h *Heap) put(i int, t timer) {
	h.heap[i] = t
	if t.used {
		h.places[t.id] = int32(i + 1)
	}
}

// Check verifies the invariants of the fields.
func (h *Heap) Check() error {
	empty := 0
	for i, t := range h.heap {
		if !t.used {
			empty++
		} else if int(h.places[t.id]) != i+1 {
			return fmt.Errorf("timer %d does not know its place", i)
		}
		if i > 0 && t.wake.Before(h.heap[(i-1)/2].wake) {
			return fmt.Errorf("timer %d is sooner than its parent", i)
		}
	}
	if empty != h.empty || empty > len(h.heap)/2 {
		return fmt.Errorf("%d of %d timers are empty, and %d are said to be", empty, len(h.heap), h.empty)
	}
	return nil
}
