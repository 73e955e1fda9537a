package dispatch

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/wire/loop"
)

const (
	// promotedTicket is the Ticket.Task of all promoted tasks. It refers to no task of the state.
	promotedTicket = math.MaxUint64
	// promotePatience is how long a task is enqueued again after a *StoreError. It covers the
	// adoption of a home, because many clients of Submit can't repeat a task.
	promotePatience = 30 * time.Second
	// promotePause is the wait before a call of Tasks is repeated.
	promotePause = 250 * time.Millisecond
	// promoteBatch is the most tasks that are enqueued together, and promoteBytes ends a batch early.
	promoteBatch, promoteBytes = 1000, 4 << 20
)

// promoter makes submitted tasks durable: those of functions with lines or with a home, and idempotent ones in a
// cluster. It enqueues a task for its client, waits for the outcome, and cancels the task if the
// client leaves. Each function has a queue, so that its tasks are enqueued in order, and a home that
// does not answer delays no other.
type promoter struct {
	store   promoterStore
	opt     *Options
	life    context.Context
	serving context.Context // ends with drain or life
	drain   context.CancelFunc
	running sync.WaitGroup
	copies  chan struct{} // holds a token for each result that is read from the blob store

	mu           sync.Locker             // guards what follows; Waiters are called under it
	waiting      map[submitter]*promoted // the tasks whose clients have no answer yet
	queues       map[string][]*promoted  // by function; present while a goroutine enqueues them
	byID         map[string]int          // how many of waiting have each ID
	tasks, bytes int                     // of all that the promoter still works on
	requests     int                     // numbers the calls of Submit
}

// promoterStore is where a promoter puts its tasks.
type promoterStore interface {
	allTasks() Tasks
	Task(ctx context.Context, id string) (*task.Record, error)
}

// newPromoter returns a promoter that works until life ends. Then wait for its field running.
func newPromoter(life context.Context, s promoterStore, mu sync.Locker, o *Options) *promoter {
	p := &promoter{
		store: s, opt: o, life: life, mu: mu, copies: make(chan struct{}, maxCopies),
		waiting: map[submitter]*promoted{}, queues: map[string][]*promoted{}, byID: map[string]int{},
	}
	p.serving, p.drain = context.WithCancel(life)
	return p
}

// submitter identifies one submission of a client.
type submitter struct {
	Waiter
	number uint64
}

// promoted is a submitted task on its way as a durable one.
type promoted struct {
	client   submitter
	id       string
	joinable bool            // a client may submit it again, and then waits for the same task
	ctx      context.Context // ends at the client's deadline, and when it leaves
	leave    context.CancelCauseFunc
	enqueued chan struct{} // closed when the results in Enqueuing are set
	sent     bool          // the task may be in the store; set before enqueued is closed
	retried  bool          // it was queued again, with the time to live of an earlier call
	Enqueuing
}

// The causes with which the context of a promoted task ends.
var (
	errAbandoned = errors.New("the client has left, and the task must be cancelled")
	errLeftAlone = errors.New("the client has left, and the task goes on")
)

// promotedBytes is the memory of the goroutine that follows a promoted task.
const promotedBytes = 8 << 10

// submit accepts a submitted task, or sets its Err. The caller holds p.mu.
func (p *promoter) submit(w Waiter, b *Submission, memory *account.Account) {
	limits, size := &p.opt.Balance, b.Task.Bytes()
	held := memory.Open(account.Calls, b.Task.Owner)
	switch {
	case p.serving.Err() != nil:
		b.Err = ErrDraining
	case p.tasks >= limits.MaxQueuedTasks:
		b.Err = &QueueFullError{Limit: "submitted tasks that wait for their homes", Max: limits.MaxQueuedTasks}
	case p.bytes+size > limits.MaxBytes:
		b.Err = &QueueFullError{Limit: "bytes in submitted tasks that wait for their homes", Max: limits.MaxBytes}
	default:
		b.Err = held.Resize(size + promotedBytes)
	}
	if b.Err != nil {
		return
	}
	c := &promoted{
		client: submitter{w, b.Number}, id: b.Task.ID, joinable: b.Task.OwnID && !b.Task.FreshID, enqueued: make(chan struct{}),
		Enqueuing: Enqueuing{Task: b.Task, Request: p.requests},
	}
	c.Task.Durable = &task.Durable{TTL: max(time.Until(b.Task.Deadline), task.MinTimeout), Retention: p.retention(), Submitted: true}
	limited, end := context.WithDeadline(p.life, b.Task.Deadline)
	c.ctx, c.leave = context.WithCancelCause(limited)
	b.Ticket = Ticket{Task: promotedTicket, Number: b.Number}
	p.waiting[c.client] = c
	p.byID[c.id]++
	p.tasks, p.bytes = p.tasks+1, p.bytes+size
	function := b.Task.Function
	queue, running := p.queues[function]
	if p.queues[function] = append(queue, c); !running {
		p.running.Go(func() { p.enqueueAll(function) })
	}
	p.running.Go(func() {
		p.follow(c)
		end()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.tasks, p.bytes = p.tasks-1, p.bytes-size
		held.Release()
	})
}

// retention is how long the outcome of a promoted task is kept. Its client may read it at
// another balancer, so that can't be very short. The caller holds p.mu.
func (p *promoter) retention() time.Duration { return max(p.opt.Balance.KeepFor, time.Minute) }

// remove ends the wait of a client. It returns nil if that has ended already.
func (p *promoter) remove(client submitter) *promoted {
	c := p.waiting[client]
	if c == nil {
		return nil
	}
	delete(p.waiting, client)
	if p.byID[c.id]--; p.byID[c.id] == 0 {
		delete(p.byID, c.id)
	}
	return c
}

// abandon withdraws a client. A task that lingers is not cancelled, since its client may have
// returned at another balancer.
func (p *promoter) abandon(client submitter, lingers bool) {
	switch c := p.remove(client); {
	case c == nil:
	case lingers || p.byID[c.id] > 0:
		c.leave(errLeftAlone)
	default:
		c.leave(errAbandoned)
	}
}

// dismiss answers all clients now, and leaves their tasks alone. The caller holds p.mu.
func (p *promoter) dismiss() {
	for _, c := range p.waiting {
		c.leave(errLeftAlone)
	}
}

// enqueueAll enqueues the tasks in the queue of a function until that is empty.
func (p *promoter) enqueueAll(function string) {
	for all := p.take(function); len(all) > 0; all = p.take(function) {
		for _, c := range all {
			if !c.joinable {
				MakeRepeatable(&c.Task)
			}
		}
		for end := time.Now().Add(promotePatience); len(all) > 0; {
			if all = p.enqueue(all, time.Now().Before(end)); len(all) > 0 {
				loop.Sleep(p.life, promotePause)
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

// take returns the next batch of a function. If there is none, the caller must end.
func (p *promoter) take(function string) []*promoted {
	p.mu.Lock()
	defer p.mu.Unlock()
	queue, n := p.queues[function], 0
	for bytes := 0; n < min(len(queue), promoteBatch) && bytes < promoteBytes; n++ {
		bytes += len(queue[n].Task.Payload)
	}
	batch := slices.Clone(queue[:n])
	clear(queue[:n])
	if p.queues[function] = queue[n:]; n == 0 {
		delete(p.queues, function)
	}
	return batch
}

// enqueue enqueues tasks once. If patient is true, it returns those to enqueue again.
func (p *promoter) enqueue(all []*promoted, patient bool) (again []*promoted) {
	var batch []Enqueuing
	var sent []*promoted
	for _, c := range all {
		if err := c.ctx.Err(); err != nil && !errors.Is(context.Cause(c.ctx), errLeftAlone) {
			c.Err = err
			close(c.enqueued)
			continue
		}
		batch, sent = append(batch, c.Enqueuing), append(sent, c)
	}
	p.store.allTasks().Enqueue(p.life, batch)
	patient = patient && p.serving.Err() == nil
	for i, c := range sent {
		_, unsure := errors.AsType[*StoreError](batch[i].Err)
		mine := c.sent || !batch[i].Existed || !c.joinable // else it has joined the task of another call
		c.sent = c.sent || unsure || batch[i].Err == nil && mine
		if unsure && patient && !c.Task.FailFast {
			again = append(again, c)
			continue
		}
		c.Enqueuing = batch[i]
		if first := c.First(); first != nil {
			c.Task.ID, c.Err, c.sent = first.TaskID, nil, false
		}
		c.Task.Payload = nil // the store has it
		close(c.enqueued)
	}
	return again
}
