package dispatch

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// A function with a home takes only durable tasks. The relay enqueues a submitted task for its
// client, waits for the outcome, and cancels the task if the client leaves. Each function has a
// queue, so that its tasks are enqueued in order, and a home that does not answer delays no other.

// Route reaches the durable tasks of all balancers. Its methods are like those of Dispatcher.
type Route interface {
	Enqueue(ctx context.Context, batch []Enqueuing)
	WaitTask(ctx context.Context, id string) (*task.Record, error)
	CancelTask(ctx context.Context, id string) (*task.Record, error)
	CancelWaiting(ctx context.Context, id string) (*task.Record, error)
	RetryTask(ctx context.Context, id string) (*task.Record, error)
}

const (
	// relayedTicket is the Ticket.Task of all relayed tasks. It refers to no task of the state.
	relayedTicket = math.MaxUint64
	// relayPatience is how long a task is enqueued again after a *StoreError. It covers the
	// adoption of a home, because many clients of Submit can't repeat a task.
	relayPatience = 30 * time.Second
	// relayPause is the wait before a call of the Route is repeated.
	relayPause = 250 * time.Millisecond
	// relayBatch is the most tasks that are enqueued together, and relayBytes ends a batch early.
	relayBatch, relayBytes = 1000, 4 << 20
)

// relay is guarded by Dispatcher.mu.
type relay struct {
	route   Route
	copies  chan struct{}            // holds a token for each result that is read from the blob store
	waiting map[relayWaiter]*relayed // the tasks whose clients have no answer yet
	queues  map[string][]*relayed    // by function; present while a goroutine enqueues them
	byID    map[string]int           // how many of waiting have each ID
	// tasks and bytes count all that the relay still works on.
	tasks, bytes int
	requests     int             // numbers the calls of Submit
	serving      context.Context // ends when the Dispatcher begins to drain
	drain        context.CancelFunc
}

func newRelay(life context.Context, route Route) relay {
	r := relay{
		route: route, copies: make(chan struct{}, maxCopies),
		waiting: map[relayWaiter]*relayed{}, queues: map[string][]*relayed{}, byID: map[string]int{},
	}
	r.serving, r.drain = context.WithCancel(life)
	return r
}

type relayWaiter struct {
	Waiter
	number uint64
}

// relayed is a submitted task on its way as a durable one.
type relayed struct {
	client   relayWaiter
	id       string
	joinable bool            // a client may submit it again, and then waits for the same task
	ctx      context.Context // ends at the client's deadline, and when it leaves
	leave    context.CancelCauseFunc
	enqueued chan struct{} // closed when the results in Enqueuing are set
	sent     bool          // the task may be in the store; set before enqueued is closed
	retried  bool          // it was queued again, with the time to live of an earlier call
	Enqueuing
}

// The causes with which the context of a relayed task ends.
var (
	errAbandoned = errors.New("the client has left, and the task must be cancelled")
	errLeftAlone = errors.New("the client has left, and the task goes on")
)

// RelayBy sets the route for submitted tasks of functions with a home. The default is the
// Dispatcher itself. Call it before Submit.
func (d *Dispatcher) RelayBy(r Route) { d.relay.route = r }

// relayTask accepts a submitted task for the relay, or sets its Err. The caller holds d.mu.
func (d *Dispatcher) relayTask(w Waiter, b *Submission) {
	r, limits, size := &d.relay, &d.opt.Balance, b.Task.Bytes()
	switch {
	case d.phase.draining:
		b.Err = ErrDraining
	case r.tasks >= limits.MaxQueuedTasks:
		b.Err = &QueueFullError{Limit: "submitted tasks that wait for their homes", Max: limits.MaxQueuedTasks}
	case r.bytes+size > limits.MaxBytes:
		b.Err = &QueueFullError{Limit: "bytes in submitted tasks that wait for their homes", Max: limits.MaxBytes}
	}
	if b.Err != nil {
		return
	}
	c := &relayed{
		client: relayWaiter{w, b.Number}, id: b.Task.ID, joinable: b.Task.OwnID && !b.Task.FreshID, enqueued: make(chan struct{}),
		Enqueuing: Enqueuing{Task: b.Task, Request: r.requests},
	}
	c.Task.Durable = &task.Durable{TTL: max(time.Until(b.Task.Deadline), task.MinTimeout), Retention: d.relayRetention(), Submitted: true}
	limited, end := context.WithDeadline(d.reader.ctx, b.Task.Deadline)
	c.ctx, c.leave = context.WithCancelCause(limited)
	b.Ticket = Ticket{Task: relayedTicket, Number: b.Number}
	r.waiting[c.client] = c
	r.byID[c.id]++
	r.tasks, r.bytes = r.tasks+1, r.bytes+size
	function := b.Task.Function
	queue, running := r.queues[function]
	if r.queues[function] = append(queue, c); !running {
		d.phase.loops.Go(func() { d.enqueueRelayed(function) })
	}
	d.phase.loops.Go(func() {
		d.followRelayed(c)
		end()
		d.mu.Lock()
		defer d.mu.Unlock()
		r.tasks, r.bytes = r.tasks-1, r.bytes-size
	})
}

// relayRetention is how long the outcome of a relayed task is kept. Its client may read it at
// another balancer, so that can't be very short. The caller holds d.mu.
func (d *Dispatcher) relayRetention() time.Duration { return max(d.opt.Balance.KeepFor, time.Minute) }

// remove ends the wait of a client. It returns nil if that has ended already.
func (r *relay) remove(client relayWaiter) *relayed {
	c := r.waiting[client]
	if c == nil {
		return nil
	}
	delete(r.waiting, client)
	if r.byID[c.id]--; r.byID[c.id] == 0 {
		delete(r.byID, c.id)
	}
	return c
}

// abandon withdraws a client. A task that lingers is not cancelled, since its client may have
// returned at another balancer.
func (r *relay) abandon(client relayWaiter, lingers bool) {
	switch c := r.remove(client); {
	case c == nil:
	case lingers || r.byID[c.id] > 0:
		c.leave(errLeftAlone)
	default:
		c.leave(errAbandoned)
	}
}

// enqueueRelayed enqueues the tasks in the queue of a function until that is empty.
func (d *Dispatcher) enqueueRelayed(function string) {
	for all := d.takeRelayed(function); len(all) > 0; all = d.takeRelayed(function) {
		for _, c := range all {
			if !c.joinable {
				MakeRepeatable(&c.Task)
			}
		}
		for end := time.Now().Add(relayPatience); len(all) > 0; {
			if all = d.tryRelayed(all, time.Now().Before(end)); len(all) > 0 {
				loop.Sleep(d.reader.ctx, relayPause)
			}
		}
	}
}

// MakeRepeatable lets a durable task be enqueued again without the risk of a second one, although
// its client has not chosen an ID for that.
func MakeRepeatable(t *task.Task) {
	if t.ID == "" {
		t.ID = newID()
	}
	t.OwnID, t.FreshID, t.Fingerprint = true, true, t.QuickContent()
}

// takeRelayed returns the next batch of a function. If there is none, the caller must end.
func (d *Dispatcher) takeRelayed(function string) []*relayed {
	d.mu.Lock()
	defer d.mu.Unlock()
	queue, n := d.relay.queues[function], 0
	for bytes := 0; n < min(len(queue), relayBatch) && bytes < relayBytes; n++ {
		bytes += len(queue[n].Task.Payload)
	}
	batch := slices.Clone(queue[:n])
	clear(queue[:n])
	if d.relay.queues[function] = queue[n:]; n == 0 {
		delete(d.relay.queues, function)
	}
	return batch
}

// tryRelayed enqueues tasks once. If patient is true, it returns those to enqueue again.
func (d *Dispatcher) tryRelayed(all []*relayed, patient bool) (again []*relayed) {
	var batch []Enqueuing
	var sent []*relayed
	for _, c := range all {
		if err := c.ctx.Err(); err != nil && !errors.Is(context.Cause(c.ctx), errLeftAlone) {
			c.Err = err
			close(c.enqueued)
			continue
		}
		batch, sent = append(batch, c.Enqueuing), append(sent, c)
	}
	d.relay.route.Enqueue(d.reader.ctx, batch)
	patient = patient && d.relay.serving.Err() == nil
	for i, c := range sent {
		_, unsure := errors.AsType[*StoreError](batch[i].Err)
		mine := c.sent || !batch[i].Existed || !c.joinable // else it has joined the task of another call
		c.sent = c.sent || unsure || batch[i].Err == nil && mine
		if unsure && patient && !c.Task.FailFast {
			again = append(again, c)
			continue
		}
		c.Enqueuing = batch[i]
		c.Task.Payload = nil // the store has it
		close(c.enqueued)
	}
	return again
}
