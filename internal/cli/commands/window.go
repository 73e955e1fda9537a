package commands

import (
	"sync"

	"reparto/client"
)

// window holds tasks, in order, from reading the payload to printing the result. It
// limits their number and their total size. One goroutine calls add and finish, and one
// calls next; settle and stop may be called from any goroutine.
type window struct {
	mu       sync.Mutex
	room     sync.Cond // wakes add
	ready    sync.Cond // wakes next
	ring     []entry
	head     uint64 // number of the first task that is not printed
	tail     uint64 // number of the next task to add
	bytes    int
	maxBytes int
	finished bool // no more will be added
	stopped  bool // the remaining results are not needed
	lockstep bool // add waits until the result of the task before it is printed
	printing bool // next has returned a result, and was not called again
}

// entry is a task. Its size is that of its payload until it has finished, then that of
// its result.
type entry struct {
	id      string
	settled bool
	size    int
	out     client.Outcome
	err     error
}

func newWindow(tasks, bytes int) *window {
	w := &window{ring: make([]entry, tasks), maxBytes: bytes}
	w.room.L, w.ready.L = &w.mu, &w.mu
	return w
}

func (w *window) at(number uint64) *entry { return &w.ring[number%uint64(len(w.ring))] }

// add blocks until the window has room for a task, and returns its number, from 0. It
// returns false if the window was stopped.
func (w *window) add(id string, size int) (number uint64, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for !w.stopped && w.full(size) {
		w.room.Wait()
	}
	if w.stopped {
		return 0, false
	}
	number = w.tail
	*w.at(number) = entry{id: id, size: size}
	w.bytes += size
	w.tail++
	return number, true
}

// full reports whether a task of size bytes must wait. The caller holds w.mu.
func (w *window) full(size int) bool {
	if w.tail == w.head {
		return w.lockstep && w.printing
	}
	return w.lockstep || w.tail-w.head >= uint64(len(w.ring)) || w.bytes+size > w.maxBytes
}

// settle stores the outcome of a task.
func (w *window) settle(number uint64, out client.Outcome, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.at(number)
	w.bytes += len(out.Result) - e.size
	e.settled, e.size, e.out, e.err = true, len(out.Result), out, err
	if number == w.head {
		w.ready.Signal()
	}
}

// finish marks the end of the tasks.
func (w *window) finish() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.finished = true
	w.ready.Signal()
}

// stop unblocks add and next, which then return false.
func (w *window) stop() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stopped = true
	w.room.Broadcast()
	w.ready.Broadcast()
}

// next removes the finished tasks that are next in order and appends them to batch, up to
// its capacity. If wait is true, it blocks until there is one. more is false if no more
// tasks will follow.
func (w *window) next(batch []entry, wait bool) (_ []entry, more bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.printing {
		w.printing = false
		w.room.Signal()
	}
	for {
		if w.stopped {
			return batch, false
		}
		for w.head < w.tail && w.at(w.head).settled && len(batch) < cap(batch) {
			e := w.at(w.head)
			batch = append(batch, *e)
			w.bytes -= e.size
			*e = entry{}
			w.head++
		}
		if len(batch) > 0 {
			w.printing = true
			w.room.Signal()
			return batch, true
		}
		if w.finished && w.head == w.tail {
			return batch, false
		}
		if !wait {
			return batch, true
		}
		w.ready.Wait()
	}
}
