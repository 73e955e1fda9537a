package ends

import (
	"context"
	"slices"
	"sync"

	"reparto/internal/wire/loop"
)

// markRange selects the marks of one task.End.Queue whose names are at least from, and less than before.
type markRange struct {
	queue        uint32
	from, before string
}

func (m markRange) has(name string) bool { return m.from <= name && name < m.before }

// queues has the marks that one loop has yet to handle. Its methods may be called concurrently.
type queues struct {
	added chan struct{} // wakes await

	mu      sync.Mutex  // guards what follows
	waiting []markRange // at most one for each queue, in the order of their turns
	taken   []markRange // those of the present round
}

func newQueues() *queues { return &queues{added: make(chan struct{}, 1)} }

func (q *queues) add(m markRange) {
	q.mu.Lock()
	defer q.mu.Unlock()
	defer loop.Wake(q.added)
	for i, other := range q.waiting {
		if other.queue == m.queue {
			q.waiting[i] = markRange{m.queue, min(m.from, other.from), max(m.before, other.before)}
			return
		}
	}
	q.waiting = append(q.waiting, m)
}

// await blocks until there may be marks. It returns false if ctx has ended.
func (q *queues) await(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-q.added:
		return true
	}
}

// beginRound removes the next ranges from the waiting ones, and returns them. The method has still reports their marks
// until endRound.
func (q *queues) beginRound() []markRange {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := min(len(q.waiting), roundSize)
	q.taken, q.waiting = q.waiting[:n], q.waiting[n:]
	if len(q.waiting) > 0 {
		loop.Wake(q.added)
	}
	return q.taken
}

func (q *queues) endRound() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.taken = nil
}

func (q *queues) clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = nil
}

// has reports whether the loop will handle a mark.
func (q *queues) has(name string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	covers := func(m markRange) bool { return m.has(name) }
	return slices.ContainsFunc(q.waiting, covers) || slices.ContainsFunc(q.taken, covers)
}
