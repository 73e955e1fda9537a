// Package inflight tracks the tasks that a client has in flight: it limits and numbers
// them.
package inflight

import "iter"

// Table holds the tasks in flight by number. The low half of a number is a slot, the high
// half the slot's generation: so a late outcome never matches the slot's next task. The
// zero value is ready to use. It must not be used concurrently.
type Table[T any] struct {
	slots []slot[T]
	free  []uint32
}

type slot[T any] struct {
	task       *T
	generation uint32
}

// Put stores the task and returns its number, which is never 0.
func (t *Table[T]) Put(task *T) (number uint64) {
	var i uint32
	if n := len(t.free); n > 0 {
		i = t.free[n-1]
		t.free = t.free[:n-1]
	} else {
		i = uint32(len(t.slots))
		t.slots = append(t.slots, slot[T]{})
	}
	s := &t.slots[i]
	s.generation = max(s.generation+1, 1) // it may wrap, but skips 0
	s.task = task
	return uint64(s.generation)<<32 | uint64(i)
}

// Get returns the task with this number; nil if it is no longer in flight.
func (t *Table[T]) Get(number uint64) *T {
	if i := int(uint32(number)); i < len(t.slots) && t.slots[i].generation == uint32(number>>32) {
		return t.slots[i].task
	}
	return nil
}

// Remove frees the slot of a task, which must be in flight.
func (t *Table[T]) Remove(number uint64) {
	i := uint32(number)
	t.slots[i].task = nil
	t.free = append(t.free, i)
}

// All yields the tasks in flight, in any order. The loop body may remove the current
// task, but must not call Put.
func (t *Table[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		for i := range t.slots {
			if task := t.slots[i].task; task != nil && !yield(task) {
				return
			}
		}
	}
}
