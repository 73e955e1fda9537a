package balance

import "time"

// timers is a binary heap of entries, ordered by their next wake-up time. Each entry
// has its place (e.timer, from 1; 0 is none), so that it can be removed from the
// middle. Most tasks have the same timeout, so a new entry usually belongs at the end
// and costs one comparison.
//
// Most tasks finish long before their timers expire. Removing an entry only empties its
// place; when more than half of the places are empty, all of these are removed at once.
// So a removal costs a few steps on average, instead of a walk through the heap.
type timers struct {
	heap  []timer
	empty int // number of empty places in heap
}

type timer struct {
	wake  time.Time
	entry *entry // nil: the place is empty
}

// len returns the number of entries.
func (h *timers) len() int { return len(h.heap) - h.empty }

// next returns a time before which no entry is due; ok is false if there are no timers.
func (h *timers) next() (wake time.Time, ok bool) {
	if len(h.heap) == 0 {
		return time.Time{}, false
	}
	return h.heap[0].wake, true
}

// due returns the earliest entry that is due by now, or nil.
func (h *timers) due(now time.Time) *entry {
	for len(h.heap) > 0 && !h.heap[0].wake.After(now) {
		if e := h.heap[0].entry; e != nil {
			return e
		}
		last := len(h.heap) - 1
		h.put(0, h.heap[last])
		h.heap[last] = timer{}
		h.heap = h.heap[:last]
		h.empty--
		if last > 0 {
			h.down(0)
		}
	}
	return nil
}

// set replaces the wake-up time of e.
func (h *timers) set(e *entry, wake time.Time) {
	if e.timer == 0 {
		h.heap = append(h.heap, timer{wake, e})
		h.up(len(h.heap) - 1)
		return
	}
	i := int(e.timer - 1)
	if h.heap[i].wake.Equal(wake) {
		return
	}
	h.heap[i].wake = wake
	h.up(i)
	h.down(int(e.timer - 1))
}

// remove removes the timer of e, if there is one.
func (h *timers) remove(e *entry) {
	if e.timer == 0 {
		return
	}
	h.heap[e.timer-1].entry = nil
	e.timer = 0
	if h.empty++; h.empty > len(h.heap)/2 {
		h.sweep()
	}
}

// sweep removes the empty places.
func (h *timers) sweep() {
	left := h.heap[:0]
	for _, t := range h.heap {
		if t.entry != nil {
			left = append(left, t)
			t.entry.timer = int32(len(left))
		}
	}
	clear(h.heap[len(left):])
	h.heap, h.empty = left, 0
	for i := len(left)/2 - 1; i >= 0; i-- {
		h.down(i)
	}
}

func (h *timers) up(i int) {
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

func (h *timers) down(i int) {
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

func (h *timers) put(i int, t timer) {
	h.heap[i] = t
	if t.entry != nil {
		t.entry.timer = int32(i + 1)
	}
}
