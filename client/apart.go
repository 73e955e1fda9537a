package client

import (
	"maps"
	"sync/atomic"
)

// apart holds separate batches for the functions that have a home in a cluster, so that a home that
// does not answer delays no other function; see Enqueued.send_apart. The map is replaced, under the
// mutex of Client.batches, and never modified.
type apart struct {
	byFunction atomic.Pointer[map[string]*batches]
}

func (a *apart) all() map[string]*batches {
	if all := a.byFunction.Load(); all != nil {
		return *all
	}
	return nil
}

// batch queues tasks for the requests of their functions. Those of one function keep their order.
func (c *Client) batch(tasks ...*enqueuing) {
	separate := c.apart.all()
	if len(separate) == 0 {
		c.batches.add(c, tasks...)
		return
	}
	parts := map[*batches][]*enqueuing{}
	for _, k := range tasks {
		if b := separate[k.wire.Function]; b != nil {
			k.batches = b
		}
		parts[k.batches] = append(parts[k.batches], k)
	}
	for b, part := range parts {
		b.add(c, part...)
	}
}

// sendApart gives the tasks that a shared request has not stored a request for each function. Later
// tasks of these functions get their own batches.
func (s *sender) sendApart(tasks []*enqueuing) {
	b := &s.c.batches
	b.mu.Lock()
	defer b.mu.Unlock()
	parts, separate := map[string][]*enqueuing{}, map[string]*batches{}
	maps.Copy(separate, s.c.apart.all())
	for _, k := range tasks {
		function := k.wire.Function
		if separate[function] == nil && !b.closed {
			separate[function] = &batches{wake: make(chan struct{}, maxRequests)}
		}
		if k.unwanted(); !k.left {
			parts[function] = append(parts[function], k)
		}
	}
	s.c.apart.byFunction.Store(&separate)
	for _, part := range parts {
		b.start(&sender{c: s.c, batches: b, lost: s.lost, storeFailed: s.storeFailed}, part)
	}
}
