package sim

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	"reparto/client"
	"reparto/internal/server"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/membroker"
	"reparto/internal/test/testkit/memnet"
	"reparto/worker"
)

// A scene is a cluster whose load and faults a test scripts. It suits a sequence that seeds rarely
// reach, or an expectation that is stricter than the promises.
type scene struct {
	*testing.T
	options server.Options // of the balancers that start from now on
	linked  bool           // they exchange tasks

	network *memnet.Network
	store   *memory.Store
	broker  membroker.Broker

	mu   sync.Mutex
	runs map[string]int // how often a handler has begun each task
}

func play(t *testing.T, script func(*scene)) {
	t.Helper()
	inBubble(t, func(t *testing.T) {
		script(&scene{T: t, network: memnet.New(), runs: map[string]int{}})
	})
}

func (s *scene) check(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) newLife() *life {
	l := &life{host: s.network.Host(), killed: make(chan struct{})}
	l.ctx, l.stop = context.WithCancel(context.WithoutCancel(s.Context()))
	return l
}

// launch runs the main function of a life. exit waits for its result.
func (s *scene) launch(l *life, main func() error) (exit func() error) {
	ended := make(chan error, 1)
	go func() { ended <- main() }()
	exit = sync.OnceValue(func() error { return <-ended })
	s.Cleanup(func() { l.kill(); _ = exit() })
	return exit
}

// A member is one life of a balancer in a scene, with a client of its address.
type member struct {
	*life
	*client.Client
	address string
	store   storeFaults
	log     testkit.Output
	exit    func() error
	server  *server.Server
}

// balancer starts a balancer on the shared store. The number determines its name and its address.
func (s *scene) balancer(number int) *member {
	s.Helper()
	if s.store == nil {
		s.store = memory.New()
		return s.balancerOn(s.store, number)
	}
	return s.balancerOn(s.store.Share(), number)
}

// balancerOn starts a balancer with a handle of the shared store, or with a store of its own for nil.
func (s *scene) balancerOn(store *memory.Store, number int) *member {
	s.Helper()
	m := &member{life: s.newLife(), address: fmt.Sprintf("127.0.0.%d:9090", 10+number)}
	o := s.options
	o.Listener, o.Cluster.Node, o.Log = m.host.Listen(m.address), balancerName(number), m.log.Logger(slog.LevelInfo)
	if store != nil {
		shared := &sharedStore{Store: store, life: m.life, faults: &m.store, latency: 2 * time.Millisecond}
		store.Rename(o.Cluster.Node)
		store.TakeReserved()
		m.store.dice, o.Cluster.Store = diceOf(1, m.address), boundedStore{shared, s.Errorf}
		m.atDeath(shared.disconnect)
	}
	if s.linked {
		o.Link.Transport = s.broker.Connect(&m.frozen, m.isDead)
	}
	b, err := server.Listen(o)
	s.check(err)
	m.server = b
	m.exit = s.launch(m.life, func() error { return b.Run(m.ctx) })
	m.Client, err = client.Dial(m.address, client.WithDialOptions(grpc.WithContextDialer(s.network.Host().Dial)))
	s.check(err)
	s.Cleanup(func() {
		if m.Close(); s.Failed() {
			s.Logf("%s has logged:\n%s", o.Cluster.Node, &m.log)
		}
	})
	return m
}

// worker starts a worker with four slots, and waits until it is registered. Its function takes as
// long as the payload says, and returns the worker's ID.
func (s *scene) worker(at *member, id, function string) *life {
	s.Helper()
	return s.workerWith(at, id, worker.Handlers{function: s.sleeper(id)})
}

// sleeper returns the handler of the worker with this ID.
func (s *scene) sleeper(id string) worker.Handler {
	return func(ctx context.Context, t worker.Task) ([]byte, error) {
		s.mu.Lock()
		s.runs[t.ID]++
		s.mu.Unlock()
		takes, err := time.ParseDuration(string(t.Payload))
		if !sleep(ctx, takes) {
			return nil, ctx.Err()
		}
		return []byte(id), err
	}
}

// workerWith is worker with other handlers.
func (s *scene) workerWith(at *member, id string, handlers worker.Handlers) *life {
	s.Helper()
	return s.workerIn(s.newLife(), at, id, handlers)
}

// workerIn is workerWith for a given life.
func (s *scene) workerIn(l *life, at *member, id string, handlers worker.Handlers) *life {
	s.Helper()
	registered := make(chan struct{})
	once := sync.OnceFunc(func() { close(registered) })
	conn := testkit.Dial(s, at.address, append(worker.DialOptions(nil), grpc.WithContextDialer(l.host.Dial))...)
	s.launch(l, func() error {
		return worker.Run(l.ctx, conn, handlers, worker.Options{
			ID: id, Slots: 4, DrainTimeout: 5 * time.Second, OnRegistered: func(worker.Registration) { once() },
		})
	})
	testkit.Receive(s, id+" is registered", registered)
	return l
}

// enqueue enqueues n tasks that each take so long.
func (s *scene) enqueue(at *member, n int, function string, takes time.Duration) (ids []string) {
	s.Helper()
	for range n {
		id, err := at.Enqueue(s.Context(), client.DurableTask{Function: function, Payload: []byte(takes.String())})
		s.check(err)
		ids = append(ids, id)
	}
	return ids
}

func (s *scene) runsOf(id string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.runs[id]
}

// awaitRuns waits until each task has begun n times.
func (s *scene) awaitRuns(n int, ids ...string) {
	s.Helper()
	for _, id := range ids {
		testkit.Eventually(s, fmt.Sprintf("task %s has begun %d times", id, n), func() bool { return s.runsOf(id) == n })
	}
}

func (s *scene) outcome(at *member, id string) (client.Outcome, error) {
	ctx, cancel := context.WithTimeout(s.Context(), 5*time.Minute)
	defer cancel()
	return at.Wait(ctx, id)
}

// wantOnce waits for tasks, each of which must have succeeded in its only run.
func (s *scene) wantOnce(at *member, ids ...string) {
	s.Helper()
	for _, id := range ids {
		if out, err := s.outcome(at, id); err != nil || len(out.Result) == 0 || s.runsOf(id) != 1 {
			s.Fatalf("task %s has ended with %q, %v after %d runs; want a result after one", id, out.Result, err, s.runsOf(id))
		}
	}
}
