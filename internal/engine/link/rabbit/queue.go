package rabbit

import (
	"context"
	"sync"
)

// queue passes items from several goroutines to one. Its methods may be called
// concurrently.
type queue[T any] struct {
	ready chan struct{} // has a token while the queue is not empty

	mu    sync.Mutex
	items []sized[T]
	bytes int
}

type sized[T any] struct {
	item  T
	bytes int
}

func newQueue[T any]() *queue[T] { return &queue[T]{ready: make(chan struct{}, 1)} }

// push appends an item. It returns false if there is no room, which never happens to an
// item of 0 bytes, nor to the first one.
func (q *queue[T]) push(item T, bytes int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if bytes > 0 && q.bytes > 0 && q.bytes+bytes > maxQueued {
		return false
	}
	q.items, q.bytes = append(q.items, sized[T]{item, bytes}), q.bytes+bytes
	q.signal()
	return true
}

func (q *queue[T]) signal() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// pop waits for an item and removes it.
func (q *queue[T]) pop(ctx context.Context) (item T, err error) {
	for {
		if item, ok := q.next(); ok {
			return item, nil
		}
		select {
		case <-q.ready:
		case <-ctx.Done():
			return item, ctx.Err()
		}
	}
}

// next removes the first item, if there is one.
func (q *queue[T]) next() (item T, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.items) == 0 {
		q.items = nil // free the array: its consumed start can't be reused
		return item, false
	}
	first := q.items[0]
	q.items[0] = sized[T]{}
	q.items, q.bytes = q.items[1:], q.bytes-first.bytes
	if len(q.items) > 0 {
		q.signal() // another receiver may wait
	}
	return first.item, true
}

func (q *queue[T]) empty() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items) == 0
}

func (q *queue[T]) clear() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.items, q.bytes = nil, 0
}
