package link

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/cluster"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/wire/loop"
)

func TestMain(m *testing.M) {
	testkit.CollectRarely()
	goleak.VerifyTestMain(m)
}

// network joins the links of a test. It loses, repeats and delays messages as fault says.
type network struct {
	mu    sync.Mutex
	ends  map[string]*end
	fault func(from, to string, m *linkpb.Message) fate // nil: none
	lost  int
}

// fate is what happens to a message.
type fate struct {
	lose, repeat bool
	delay        time.Duration // it may arrive after later messages
}

// end is the Transport of one balancer.
type end struct {
	n       *network
	address string
	ready   chan struct{}
	inbox   []Event // guarded by n.mu, like up and blocked
	up      bool
	blocked bool // it accepts nothing
	failed  bool // Receive returns errUnusable
}

var errUnusable = errors.New("the address belongs to another process")

const travel = 100 * time.Microsecond // how long a message takes

func newNetwork() *network { return &network{ends: map[string]*end{}} }

func (n *network) join(address string) *end {
	n.mu.Lock()
	defer n.mu.Unlock()
	e := &end{n: n, address: address, ready: make(chan struct{}, 1), up: true, inbox: []Event{{Up: true}}}
	e.ready <- struct{}{}
	n.ends[address] = e
	return e
}

func (e *end) Self() string { return e.address }

func (e *end) Send(to string, body []byte) error {
	e.n.mu.Lock()
	defer e.n.mu.Unlock()
	if !e.up || e.blocked {
		return errors.New("no connection")
	}
	body = slices.Clone(body)
	var m linkpb.Message
	if err := proto.Unmarshal(body, &m); err != nil {
		return err
	}
	for address, other := range e.n.ends {
		if to != "" && to != address {
			continue
		}
		f := fate{}
		if e.n.fault != nil {
			f = e.n.fault(e.address, address, &m)
		}
		if f.lose {
			e.n.lost++
			continue
		}
		for range 1 + btoi(f.repeat) {
			if f.delay == 0 {
				other.put(Event{From: e.address, Body: body})
			} else {
				time.AfterFunc(f.delay, func() {
					e.n.mu.Lock()
					defer e.n.mu.Unlock()
					other.put(Event{From: e.address, Body: body})
				})
			}
		}
	}
	return nil
}

func btoi(b bool) int {
	if b {
		return 1
	}
	return 0
}

// put adds an event to the inbox. The caller holds n.mu.
func (e *end) put(v Event) {
	if v.Body != nil && !e.up {
		return
	}
	e.inbox = append(e.inbox, v)
	loop.Wake(e.ready)
}

func (e *end) Receive(ctx context.Context) (Event, error) {
	for {
		e.n.mu.Lock()
		if len(e.inbox) > 0 {
			v := e.inbox[0]
			e.inbox = e.inbox[1:]
			e.n.mu.Unlock()
			time.Sleep(travel)
			return v, nil
		}
		failed := e.failed
		e.n.mu.Unlock()
		if failed {
			return Event{}, errUnusable
		}
		select {
		case <-e.ready:
		case <-ctx.Done():
			return Event{}, ctx.Err()
		}
	}
}

// connect makes or breaks the connection of one balancer. Its inbox is lost.
func (e *end) connect(up bool) {
	e.n.mu.Lock()
	defer e.n.mu.Unlock()
	e.inbox, e.up = nil, up
	e.put(Event{Up: up, Down: !up})
}

// node is a balancer with a link.
type node struct {
	*dispatch.Dispatcher
	*Link
	end     *end
	name    string
	stop    context.CancelFunc
	running sync.WaitGroup
	err     error // of Run
	// handlers are the tasks that its workers run.
	handlers sync.WaitGroup
	store    *store
}

// start starts a balancer that ends with the test. Use it inside a bubble.
func start(t testing.TB, n *network, name string, o dispatch.Options, lo Options) *node {
	t.Helper()
	d, err := dispatch.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	lo.Name = name
	b := &node{Dispatcher: d, end: n.join("queue-" + name), name: name}
	b.Link = New(d, b.end, lo)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	b.stop = stop
	b.running.Go(func() { b.err = b.Run(ctx) })
	t.Cleanup(b.handlers.Wait)
	t.Cleanup(b.close)
	return b
}

// close ends the balancer in good order.
func (b *node) close() {
	b.stop()
	b.running.Wait()
	b.Dispatcher.Close()
}

// kill ends the balancer without a word to the others.
func (b *node) kill() {
	if b.store != nil {
		b.store.cut.Store(true)
		b.store.Disconnect()
	}
	n := b.end.n
	n.mu.Lock()
	b.end.up = false
	delete(n.ends, b.end.address)
	n.mu.Unlock()
	b.close()
}

// meet waits until the balancers know each other.
func meet() { time.Sleep(2 * reportInterval) }

// client is a waiter that counts outcomes.
type client struct {
	mu  sync.Mutex
	all map[uint64][]task.Outcome
}

func newClient() *client { return &client{all: map[uint64][]task.Outcome{}} }

func (c *client) Done(finished []dispatch.Finished) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, f := range finished {
		c.all[f.Number] = append(c.all[f.Number], f.Outcome)
	}
}

// outcome waits for the outcome of a task, and fails if it has got two.
func (c *client) outcome(t testing.TB, number uint64) task.Outcome {
	t.Helper()
	for range 100_000 {
		c.mu.Lock()
		all := c.all[number]
		c.mu.Unlock()
		if len(all) == 1 {
			return all[0]
		}
		if len(all) > 1 {
			t.Fatalf("task %d has %d outcomes", number, len(all))
		}
		time.Sleep(10 * time.Millisecond)
	}
	t.Fatalf("task %d has no outcome", number)
	return task.Outcome{}
}

func (c *client) succeeded(t testing.TB, number uint64, output string) task.Outcome {
	t.Helper()
	o := c.outcome(t, number)
	if o.State != task.Succeeded || string(o.Result) != output {
		t.Fatalf("task %d: %v %q %+v, want SUCCEEDED %q", number, o.State, o.Result, o.Failure, output)
	}
	return o
}

func newTask(function string) task.Task {
	return task.Task{Function: function, Payload: []byte("x"), Deadline: time.Now().Add(10 * time.Minute), MaxAttempts: 3}
}

func (b *node) submit(t testing.TB, c *client, number uint64, tk task.Task) dispatch.Ticket {
	t.Helper()
	batch := []dispatch.Submission{{Number: number, Task: tk}}
	b.Submit(c, batch)
	if batch[0].Err != nil {
		t.Fatalf("task %d: %v", number, batch[0].Err)
	}
	return batch[0].Ticket
}

// worker runs tasks by a function. Without one it only records them.
type worker struct {
	dispatch.Session
	mu      sync.Mutex
	got     []dispatch.Assignment
	cancels []dispatch.Cancel
}

// work connects a worker. run may sleep; its result is "NAME: PAYLOAD" by default.
func (b *node) work(t testing.TB, id string, slots int, run func(dispatch.Assignment) dispatch.Result, functions ...string) *worker {
	t.Helper()
	return b.workAs(t, dispatch.Registration{WorkerID: id, Slots: slots, Functions: functions}, run)
}

func (b *node) workAs(t testing.TB, r dispatch.Registration, run func(dispatch.Assignment) dispatch.Result) *worker {
	t.Helper()
	ses, err := b.Attach(r)
	if err != nil {
		t.Fatal(err)
	}
	w := &worker{Session: ses}
	b.handlers.Go(func() { // it starts handlers, and ends when the balancer closes
		var f dispatch.Frame
		for ses.Next(&f) == nil {
			ses.Heard()
			w.mu.Lock()
			w.got = append(w.got, f.Assign...)
			w.cancels = append(w.cancels, f.Cancel...)
			w.mu.Unlock()
			if run == nil {
				continue
			}
			for _, a := range f.Assign {
				b.handlers.Go(func() {
					r := run(a)
					r.TaskID, r.Attempt, r.Token = a.TaskID, a.Attempt, a.Token
					ses.Heard()
					ses.Results([]dispatch.Result{r})
				})
			}
		}
	})
	go func() { // heartbeats
		tick := time.NewTicker(time.Second)
		defer tick.Stop()
		for {
			select {
			case <-tick.C:
				ses.Heard()
			case <-ses.Ended():
				return
			}
		}
	}()
	return w
}

// takes returns a run function that takes some time and names the worker.
func takes(d time.Duration, name string) func(dispatch.Assignment) dispatch.Result {
	return func(dispatch.Assignment) dispatch.Result {
		time.Sleep(d)
		return dispatch.Result{Output: []byte(name)}
	}
}

// task waits for the nth task of the worker, from 0.
func (w *worker) task(t testing.TB, n int) dispatch.Assignment {
	t.Helper()
	for range 100_000 {
		w.mu.Lock()
		got := slices.Clone(w.got)
		w.mu.Unlock()
		if len(got) > n {
			return got[n]
		}
		time.Sleep(time.Millisecond)
	}
	t.Fatalf("worker %s has not got task %d", w.WorkerID(), n)
	return dispatch.Assignment{}
}

func (w *worker) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.got)
}

func (w *worker) answer(a dispatch.Assignment, output string) {
	w.Results([]dispatch.Result{{TaskID: a.TaskID, Attempt: a.Attempt, Token: a.Token, Output: []byte(output)}})
}

func (b *node) peer(t testing.TB, name string) PeerInfo {
	t.Helper()
	for _, p := range b.Peers() {
		if p.Name == name {
			return p
		}
	}
	t.Fatalf("%s doesn't know %s: %s", b.name, name, fmt.Sprint(b.Peers()))
	return PeerInfo{}
}

// enqueue adds durable tasks of function f.
func (b *node) enqueue(t testing.TB, ids ...string) {
	t.Helper()
	for _, id := range ids {
		tk := newTask("f")
		tk.ID, tk.OwnID, tk.Durable = id, true, &task.Durable{TTL: time.Hour, Retention: time.Hour}
		tk.Fingerprint = tk.Content()
		batch := []dispatch.Enqueuing{{Task: tk}}
		if b.Enqueue(t.Context(), batch); batch[0].Err != nil {
			t.Fatalf("enqueue %s: %v", id, batch[0].Err)
		}
	}
}

// watch calls f for each message.
func (n *network) watch(f func(from, to string, m *linkpb.Message)) {
	n.disturb(func(from, to string, m *linkpb.Message) fate {
		f(from, to, m)
		return fate{}
	})
}

// disturb sets what happens to messages from now on.
func (n *network) disturb(fault func(from, to string, m *linkpb.Message) fate) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.fault = fault
}

func (e *end) block(blocked bool) {
	e.n.mu.Lock()
	defer e.n.mu.Unlock()
	e.blocked = blocked
}

// store is a shared store that a killed balancer can't write to.
type store struct {
	*memory.Store
	cut atomic.Bool
}

func (s *store) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	if s.cut.Load() {
		return nil, errors.New("the balancer is dead")
	}
	return s.Store.Write(ctx, changes)
}

// startMember starts a balancer that shares a store with others.
func startMember(t testing.TB, n *network, name string, shared *memory.Store) *node {
	t.Helper()
	s := &store{Store: shared}
	c, err := cluster.New(s, cluster.Options{})
	if err != nil {
		t.Fatal(err)
	}
	b := start(t, n, name, dispatch.Options{Store: s, Peers: c}, Options{Journals: c.Journals, Saves: stepCodec{}})
	b.store = s
	c.Join(b.Dispatcher)
	ctx, stop := context.WithCancel(context.WithoutCancel(t.Context()))
	b.running.Go(func() { _ = c.Run(ctx) })
	end := b.stop
	b.stop = func() { stop(); end() }
	time.Sleep(time.Millisecond) // its first beat
	return b
}

func (e *end) fail() {
	e.n.mu.Lock()
	defer e.n.mu.Unlock()
	e.failed = true
	e.put(Event{Down: true})
}

// wantSucceeded waits for a durable task, and fails unless its result is "done".
func wantSucceeded(t testing.TB, b *node, id string) {
	t.Helper()
	var r *task.Record
	for range 300 {
		if r, _ = b.Task(t.Context(), id); r != nil && r.State.Terminal() {
			break
		}
		time.Sleep(time.Second)
	}
	if r == nil || r.State != task.Succeeded || string(r.Outcome.Result) != "done" {
		t.Fatalf("task %s: %+v, want SUCCEEDED", id, r)
	}
}
