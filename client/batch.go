package client

import (
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"

	pb "reparto/gen/reparto/v1"
)

// Limits of a request. A task larger than maxBatchBytes has a request of its own.
const (
	maxBatch      = 1000 // the most that a balancer accepts
	maxBatchBytes = 8 << 20
	minShare      = 16 // smaller requests are not divided
)

// Limits of concurrent requests; see batches.requests. At the limit, new tasks gather for the
// next request.
const (
	minRequests     = 2
	maxRequests     = 4
	tasksPerRequest = 256
)

// enqueuing is a task that Enqueue or EnqueueAll has yet to store. The sender that took
// it owns it until it is settled; then the caller of Enqueue owns it.
type enqueuing struct {
	wire    pb.EnqueueTask
	size    int
	batches *batches        // whose mutex guards it
	span    trace.Span      // nil: none
	awaited bool            // its caller blocks for this task alone
	ended   <-chan struct{} // of its caller's context

	firstID string // of the task that stands for it under keep-first
	existed bool
	ordered bool
	state   State
	runAt   time.Time
	err     error
	done    chan struct{} // holds a token once settled

	// Guarded by batches.mu.
	taken   bool     // by a sender
	request *request // that counts it as wanted; nil if none does
	left    bool     // its caller has returned
	first   bool     // of the tasks that its caller added together
	// together and togetherSize describe those tasks, if first is set.
	together, togetherSize int
	waking                 bool // batches.waking counts its caller
}

// spare returns an empty task.
func (b *batches) spare() *enqueuing {
	if k, ok := b.pool.Get().(*enqueuing); ok {
		return k
	}
	return &enqueuing{done: make(chan struct{}, 1)}
}

// fail settles the task with an error, and wakes its caller.
func (k *enqueuing) fail(err error) {
	k.err = err
	k.done <- struct{}{}
}

// release settles tasks that the balancer has stored, and wakes their callers.
func (b *batches) release(stored []*enqueuing) {
	b.mu.Lock()
	for _, k := range stored {
		k.unwanted()
		if k.waking = k.awaited && !k.left; k.waking {
			b.waking++
		}
	}
	b.mu.Unlock()
	for _, k := range stored {
		k.done <- struct{}{}
	}
}

// resume must be called by the caller of a settled task as soon as it runs again.
func (b *batches) resume(k *enqueuing) {
	if k.waking {
		b.mu.Lock()
		b.resumeLocked(k)
		b.mu.Unlock()
	}
}

func (b *batches) resumeLocked(k *enqueuing) {
	if !k.waking {
		return
	}
	k.waking = false
	if b.waking--; b.waking == 0 {
		b.wakeSender()
	}
}

// recycle returns a settled task to the pool.
func (b *batches) recycle(k *enqueuing) {
	k.wire.Reset()
	k.ended, k.firstID = nil, ""
	k.size, k.span, k.awaited, k.taken, k.left, k.first = 0, nil, false, false, false, false
	k.existed, k.ordered, k.state, k.runAt, k.err = false, false, "", time.Time{}, nil
	b.pool.Put(k)
}

// batches collects the tasks of concurrent calls. Its senders make requests of them.
type batches struct {
	sending sync.WaitGroup
	wake    chan struct{} // one token for each sender to wake
	pool    sync.Pool     // not global, since a channel must stay in its bubble of testing/synctest

	mu      sync.Mutex
	pending []*enqueuing
	sent    int // tasks in the requests of the senders
	busy    int // senders that have a request
	largest int // the size of the largest task since none was pending or sent
	// waking counts the callers that have their answers and have not run yet. Many of them
	// enqueue again at once, so the next request waits for them. Otherwise it would leave with
	// the first few tasks, which costs as much as a request with all.
	waking  int
	senders int
	idle    int // senders that sleep
	closed  bool
}

// add queues tasks. It starts senders as they are needed, so a Client that never enqueues
// has no such goroutines.
func (b *batches) add(c *Client, tasks ...*enqueuing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		for _, k := range tasks {
			k.fail(c.errClosed(k.wire.TaskId))
		}
		return
	}
	if len(tasks) > 0 {
		tasks[0].first, tasks[0].together, tasks[0].togetherSize = true, len(tasks), 0
	}
	if b.sent+len(b.pending) == 0 {
		b.largest = 0
	}
	for _, k := range tasks {
		b.largest = max(b.largest, k.size)
		tasks[0].togetherSize += k.size
	}
	b.pending = append(b.pending, tasks...)
	for ; b.senders < b.requests(); b.senders++ {
		b.sending.Go(func() { (&sender{c: c, batches: b, req: pb.EnqueueRequest{Shared: b == &c.batches}}).run() })
	}
	b.wakeSender()
}

// requests returns how many requests may be under way. With more of them, client, balancer and
// disk work at the same time more often, but each has a fixed cost. The caller holds b.mu.
func (b *batches) requests() int {
	n := b.sent + len(b.pending)
	if n > minRequests*maxBatch || int64(n)*int64(b.largest) > minRequests*maxBatchBytes {
		return minRequests // more would hold more of the balancer's --max-enqueue-bytes
	}
	return min(max(n/tasksPerRequest, minRequests), maxRequests)
}

// alone enqueues tasks in a request of their own: a part of a graph, or a task about which the
// balancer asks the blob store first. It takes over the slice.
func (b *batches) alone(c *Client, tasks ...*enqueuing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.start(&sender{c: c, batches: b}, tasks)
}

// start runs a sender for one request. The caller holds b.mu.
func (b *batches) start(s *sender, tasks []*enqueuing) {
	if b.closed {
		for _, k := range tasks {
			err := s.c.errClosed(k.wire.TaskId)
			if s.lost {
				err = withUnknownFate(err)
			}
			k.fail(err)
		}
		return
	}
	s.request.begin(s.c.life)
	for _, k := range tasks {
		s.request.add(k)
	}
	b.sending.Go(func() {
		defer s.request.cancel()
		s.send(tasks, s.lost)
	})
}

// ready reports whether a sender should take the pending tasks. The caller holds b.mu.
func (b *batches) ready() bool {
	return len(b.pending) > 0 && b.waking == 0 && b.busy < b.requests()
}

// wakeSender wakes a sender if one sleeps and has something to do. The caller holds b.mu.
func (b *batches) wakeSender() {
	if b.idle > 0 && (b.ready() || b.closed) {
		b.idle--
		b.wake <- struct{}{} // never blocks: the channel has room for every sender
	}
}

// leave marks a task as abandoned by its caller. It reports whether no sender had taken
// the task: then none will.
func (b *batches) leave(k *enqueuing) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	k.left = true
	k.unwanted()
	b.resumeLocked(k)
	return !k.taken
}

// take blocks until there are tasks, and replaces those of the sender's last request in
// batch with those of the next. It returns none if the Client is closed.
func (b *batches) take(s *sender, batch []*enqueuing) []*enqueuing {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent, b.busy = b.sent-len(batch), b.busy-min(len(batch), 1)
	s.request.begin(s.c.life)
	for batch = batch[:0]; len(batch) == 0 && !b.closed; {
		if b.ready() {
			batch = b.takeShare(&s.request, batch)
			continue
		}
		b.idle++
		b.mu.Unlock()
		<-b.wake
		b.mu.Lock()
	}
	b.sent, b.busy = b.sent+len(batch), b.busy+min(len(batch), 1)
	b.wakeSender() // for the rest
	return batch
}

// takeShare moves pending tasks into an empty batch. The caller holds b.mu.
func (b *batches) takeShare(r *request, batch []*enqueuing) []*enqueuing {
	// With requests of equal size, the store writes one while another travels. Tasks
	// that were added together stay in one request if they fit, so that they keep their order.
	share := max((b.sent+len(b.pending)+1)/b.requests(), minShare)
	n, size := 0, 0
	for _, k := range b.pending {
		if !k.left && !isClosed(k.ended) { // the caller may be about to leave
			if k.first && len(batch) > 0 && (len(batch) >= share || len(batch)+k.together > maxBatch || size+k.togetherSize > maxBatchBytes) {
				break
			}
			if size += k.size; len(batch) == maxBatch || len(batch) > 0 && size > maxBatchBytes {
				break
			}
			r.add(k)
			batch = append(batch, k)
		}
		n++
	}
	b.pending = slices.Delete(b.pending, 0, n)
	return batch
}

// close stops the senders and waits for them. The caller has ended Client.life.
func (b *batches) close(c *Client) {
	b.mu.Lock()
	b.closed = true
	for _, k := range b.pending {
		k.fail(c.errClosed(k.wire.TaskId))
	}
	b.pending = nil
	for b.idle > 0 {
		b.wakeSender()
	}
	b.mu.Unlock()
	b.sending.Wait()
}
