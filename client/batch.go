package client

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire"
)

// Limits of a request, and of concurrent requests. While maxRequests are under way, new
// tasks gather for the next one. A task larger than maxBatchBytes has a request of its
// own.
const (
	maxBatch      = 1000 // the most that a balancer accepts
	maxBatchBytes = 8 << 20
	maxRequests   = 2
	minShare      = 16 // smaller requests are not divided
)

// enqueuing is a task that Enqueue or EnqueueAll has yet to store. The sender that took
// it owns it until it is settled; then the caller of Enqueue owns it.
type enqueuing struct {
	wire    pb.EnqueueTask
	size    int
	span    trace.Span // nil: none
	awaited bool       // its caller blocks for this task alone

	existed bool
	state   State
	runAt   time.Time
	err     error
	done    chan struct{} // holds a token once settled

	// Guarded by batches.mu.
	taken  bool // by a sender
	left   bool // its caller has returned
	first  bool // of the tasks that its caller added together
	waking bool // batches.waking counts its caller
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
	k.size, k.span, k.awaited, k.taken, k.left, k.first = 0, nil, false, false, false, false
	k.existed, k.state, k.runAt, k.err = false, "", time.Time{}, nil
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
	// waking counts the callers that have their answers and have not run yet. Many of them
	// enqueue again at once, so the next request waits for them. Otherwise it would leave with
	// the first few tasks, which costs as much as a request with all.
	waking  int
	started bool
	idle    int // senders that sleep
	closed  bool
}

// add queues tasks. The first call starts the senders, so a Client that never enqueues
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
	if !b.started {
		b.started = true
		for range maxRequests {
			b.sending.Go(func() { (&sender{c: c}).run() })
		}
	}
	if len(tasks) > 0 {
		tasks[0].first = true
	}
	b.pending = append(b.pending, tasks...)
	b.wakeSender()
}

// alone enqueues a task in a request of its own. The balancer asks the blob store about such a
// task first, and others should not wait for that.
func (b *batches) alone(c *Client, k *enqueuing) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		k.fail(c.errClosed(k.wire.TaskId))
		return
	}
	k.taken = true
	b.sending.Go(func() { (&sender{c: c}).send([]*enqueuing{k}, false) })
}

// ready reports whether a sender should take the pending tasks. The caller holds b.mu.
func (b *batches) ready() bool {
	return len(b.pending) > 0 && b.waking == 0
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
	b.resumeLocked(k)
	return !k.taken
}

// take blocks until there are tasks, and replaces those of the sender's last request in
// batch with those of the next. It returns none if the Client is closed.
func (b *batches) take(batch []*enqueuing) []*enqueuing {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent -= len(batch)
	for batch = batch[:0]; len(batch) == 0 && !b.closed; {
		if b.ready() {
			batch = b.takeShare(batch)
			continue
		}
		b.idle++
		b.mu.Unlock()
		<-b.wake
		b.mu.Lock()
	}
	b.sent += len(batch)
	b.wakeSender() // for the rest
	return batch
}

// takeShare moves pending tasks into an empty batch. The caller holds b.mu.
func (b *batches) takeShare(batch []*enqueuing) []*enqueuing {
	// With requests of equal size, the store writes one while the other travels. Tasks
	// of one call are not divided for this, so that they keep their order.
	share := max((b.sent+len(b.pending)+1)/maxRequests, minShare)
	n, size := 0, 0
	for _, k := range b.pending {
		if !k.left {
			if size += k.size; len(batch) == maxBatch || len(batch) >= share && k.first || len(batch) > 0 && size > maxBatchBytes {
				break
			}
			k.taken = true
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

// sender makes one request after another.
type sender struct {
	c      *Client
	batch  []*enqueuing // tasks of the current request that have no answer yet
	stored []*enqueuing // a buffer of try
	req    pb.EnqueueRequest
	stream enqueueStream
	tries  int
	lost   bool // the balancer may have received a try, although no answer came
}

func (s *sender) run() {
	var taken []*enqueuing
	for {
		if taken = s.c.batches.take(taken); len(taken) == 0 {
			return
		}
		s.send(taken, false)
		clear(taken)
		clear(s.req.Tasks)
	}
}

// send enqueues a batch and settles all its tasks. If the transport rejects the batch as
// too large, send splits it in half. lost says that the balancer may have the tasks already.
func (s *sender) send(batch []*enqueuing, lost bool) {
	s.batch, s.tries, s.lost = batch, 0, lost
	s.fill()
	_, err := callWithRetry(s.c.life, s.c, "", s.try, &s.req)
	if err == nil {
		return
	}
	e, ok := errors.AsType[*Error](err)
	if !ok {
		e = fromStatus(err)
	}
	if tooLarge(e) && len(s.batch) > 1 {
		rest, lost := s.batch, s.lost
		half := len(rest) / 2
		s.send(rest[:half], lost)
		s.send(rest[half:], lost)
		return
	}
	for _, k := range s.batch {
		own := *e
		own.TaskID = k.wire.TaskId
		if tooLarge(e) {
			own.Code, own.Reason = codes.InvalidArgument, "PAYLOAD_TOO_LARGE"
		}
		s.fail(k, &own)
	}
}

// fail settles a task with an error. A try whose answer was lost may have stored the task,
// unless it is invalid or another task has its ID.
func (s *sender) fail(k *enqueuing, e *Error) {
	if s.lost && e.Code != codes.InvalidArgument && e.Code != codes.AlreadyExists {
		k.fail(withUnknownFate(e))
	} else {
		k.fail(e)
	}
}

func (s *sender) fill() {
	s.req.Tasks = s.req.Tasks[:0]
	for _, k := range s.batch {
		s.req.Tasks = append(s.req.Tasks, &k.wire)
	}
}

// try makes the request and settles the tasks that the balancer accepted or rejected.
// Tasks that it rejected because it is stopping remain for the next try.
func (s *sender) try(ctx context.Context, req *pb.EnqueueRequest, o ...grpc.CallOption) (*pb.EnqueueResponse, error) {
	resp, err := s.request(ctx, req, o)
	if err != nil {
		return nil, err
	}
	if len(resp.GetResults()) != len(s.batch) {
		s.lost = true
		return nil, &Error{Code: codes.Internal, Reason: "INTERNAL", Message: "the balancer did not say what became of each task"}
	}
	var draining *Error
	again, stored := s.batch[:0], s.stored[:0]
	for i, r := range resp.GetResults() {
		k := s.batch[i]
		switch e := r.GetError(); {
		case e == nil:
			k.existed, k.state, k.runAt = r.GetExisted(), stateOf(r.GetState()), timeOf(r.GetRunAt())
			stored = append(stored, k)
		case e.GetReason() == "DRAINING":
			draining = fromFrame(e, k.wire.TaskId)
			again = append(again, k)
		default:
			s.fail(k, fromFrame(e, k.wire.TaskId))
		}
	}
	s.c.batches.release(stored)
	clear(stored)
	s.stored = stored
	if s.batch = again; draining == nil {
		return resp, nil
	}
	s.fill()
	return nil, draining
}

// request sends the request on the stream if that works, and otherwise in a unary call.
func (s *sender) request(ctx context.Context, req *pb.EnqueueRequest, o []grpc.CallOption) (resp *pb.EnqueueResponse, err error) {
	if s.tries++; s.tries == 1 && !s.lost {
		if resp, s.lost = s.stream.request(ctx, req.Tasks, o); resp != nil {
			return resp, nil
		}
	}
	if s.tries > 1 || s.lost {
		for _, t := range req.Tasks {
			t.FreshId = false // the balancer may have stored it already
		}
	}
	// Only a grpc.ClientConn is known to report whether it has sent a request.
	_, reports := s.c.conn.(*grpc.ClientConn)
	var to peer.Peer
	resp, err = s.c.tasks.Enqueue(ctx, req, append(o, grpc.Peer(&to), grpc.ForceCodecV2(wire.Codec{}))...)
	if err != nil {
		reached := to.Addr != nil || !reports
		s.lost = s.lost || reached && !storedNothing(fromStatus(err))
	} else if reports {
		s.stream.countUnary(s.c)
	}
	return resp, err
}

// storedNothing reports whether the error means that the balancer stored no task of the
// request.
func storedNothing(e *Error) bool {
	refused := e.Code == codes.InvalidArgument || e.Code == codes.FailedPrecondition || e.Code == codes.ResourceExhausted
	return refused || e.permanent() || e.Reason == "DRAINING"
}
