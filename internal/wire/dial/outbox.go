package dial

import (
	"sync"

	"reparto/internal/wire/loop"
)

// OutboxWrites tells the relays inside this process that the application is about to write to an outbox. It belongs
// to the process, because a row is written without a connection to a balancer.
var OutboxWrites Hints

// Hints wakes its subscribers. The zero value works, and its methods may be called concurrently.
type Hints struct {
	subscribers sync.Map // its keys are their channels
}

// Subscribe returns a channel that holds a value if Give was called since it was last read.
func (h *Hints) Subscribe() (given <-chan struct{}, unsubscribe func()) {
	c := make(chan struct{}, 1)
	h.subscribers.Store(c, nil)
	return c, func() { h.subscribers.Delete(c) }
}

// Give wakes all subscribers. It never blocks.
func (h *Hints) Give() {
	for c := range h.subscribers.Range {
		loop.Wake(c.(chan struct{}))
	}
}
