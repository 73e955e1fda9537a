package link

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
)

// TestAttempts_AnythingFails_MatchTheWorkers compares the records of durable tasks with the
// attempts that workers have run, while links, workers and balancers fail. It is the kill
// matrix of internal/lab/e2e in simulated time, so it reaches rarer orders of events.
func TestAttempts_AnythingFails_MatchTheWorkers(t *testing.T) {
	for seed := range cmp.Or(*seeds, testkit.Scale[uint64](5, 20)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { simulate(t, seed) })
		})
	}
}

// simulation is three balancers on one store. The first has no worker.
type simulation struct {
	t       *testing.T
	seed    uint64
	rng     *rand.Rand // for the test's own goroutine
	network *network
	store   *memory.Store
	nodes   [3]*node
	workers [3]*worker
	started int // balancers and workers

	mu   sync.Mutex
	runs map[string][]run // by task
}

// run is an attempt as its worker knows it.
type run struct {
	attempt int
	worker  string
	fails   bool
}

func simulate(t *testing.T, seed uint64) {
	s := &simulation{t: t, seed: seed, rng: rand.New(rand.NewPCG(seed, 0)), network: newNetwork(), store: memory.New(), runs: map[string][]run{}}
	fates := rand.New(rand.NewPCG(seed, 1)) // the network's lock guards it
	s.network.disturb(func(string, string, *linkpb.Message) fate { return fate{lose: fates.IntN(100) == 0} })
	for i := range s.nodes {
		s.startBalancer(i)
	}
	var ids []string
	for range 12 {
		for range 3 {
			ids = append(ids, fmt.Sprint("t", len(ids)))
			s.nodes[s.rng.IntN(2)].enqueue(t, ids[len(ids)-1])
		}
		time.Sleep(time.Duration(s.rng.IntN(15_000)) * time.Millisecond)
		s.strike(s.rng.IntN(len(s.nodes)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for _, id := range ids {
		r, err := s.nodes[0].Task(ctx, id)
		for ; err == nil && !r.State.Terminal(); r, err = s.nodes[0].Task(ctx, id) {
			time.Sleep(time.Second)
		}
		if err != nil {
			t.Fatalf("task %s has no outcome: %v", id, err)
		}
		if err := s.check(r); err != nil {
			t.Errorf("task %s: %v; it is %v after:", id, err, r.State)
			for _, a := range r.Attempts {
				t.Logf("%d at %s, %s to %s: %+v", a.Number, a.WorkerID, a.Started.Format("04:05.000"), a.Ended.Format("04:05.000"), a.Failure)
			}
		}
	}
}

func (s *simulation) startBalancer(i int) {
	s.started++
	if s.nodes[i] = startMember(s.t, s.network, fmt.Sprint("b", s.started), s.store.Share()); i > 0 {
		s.startWorker(i)
	}
}

func (s *simulation) startWorker(i int) {
	s.started++
	id := fmt.Sprint("w", s.started)
	s.workers[i] = s.nodes[i].work(s.t, id, 8, func(a dispatch.Assignment) dispatch.Result {
		chance := chanceOf(s.seed, a.TaskID, a.Attempt)
		r := run{a.Attempt, id, chance.IntN(3) == 0}
		s.mu.Lock()
		s.runs[a.TaskID] = append(s.runs[a.TaskID], r)
		s.mu.Unlock()
		time.Sleep(time.Duration(chance.Int64N(int64(40 * time.Second))))
		if r.fails {
			return dispatch.Result{Failure: &task.Failure{Reason: "AGAIN", Retry: true}}
		}
		return dispatch.Result{Output: []byte("done")}
	}, "f")
}

// chanceOf returns a generator for one attempt. Handlers that shared a generator would draw from it
// in an order that the seed does not determine.
func chanceOf(seed uint64, name string, attempt int) *rand.Rand {
	return rand.New(rand.NewPCG(seed, uint64(crc32.ChecksumIEEE([]byte(name)))<<32|uint64(attempt)))
}

// strike disturbs a balancer, its link or its worker.
func (s *simulation) strike(i int) {
	b, w := s.nodes[i], s.workers[i]
	switch how := s.rng.IntN(6); {
	case how == 0:
		b.kill()
		s.startBalancer(i)
	case how == 1 && w != nil:
		w.Detach(dispatch.ErrGone)
		s.startWorker(i)
	case how == 2 && w != nil: // the worker does not finish before the balancer stops
		time.AfterFunc(time.Second, func() { w.Detach(dispatch.ErrGone) })
		ctx, cancel := context.WithTimeout(s.t.Context(), 3*time.Second)
		defer cancel()
		_ = b.Drain(ctx) // other balancers may still run its tasks
		<-ctx.Done()
		b.kill()
		s.startBalancer(i)
	default:
		b.end.connect(false)
		time.AfterFunc(time.Duration(s.rng.IntN(50))*time.Second, func() { b.end.connect(true) })
	}
}

// check compares the record of a finished task with its runs.
func (s *simulation) check(r *task.Record) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	ran := map[int]run{}
	for _, x := range s.runs[r.ID] {
		if _, twice := ran[x.attempt]; twice || x.attempt > len(r.Attempts) {
			return fmt.Errorf("an attempt %d is missing from the record; workers ran %v", x.attempt, s.runs[r.ID])
		}
		ran[x.attempt] = x
	}
	reasons := map[string]int{}
	for _, a := range r.Attempts {
		reason := ""
		if a.Failure != nil {
			reason = a.Failure.Reason
		}
		reasons[reason]++
		x, began := ran[a.Number]
		atPeer := strings.Contains(a.WorkerID, ":")
		switch {
		case began && !atPeer && a.WorkerID != x.worker, reason == task.ReasonPeerLost && !atPeer:
			return fmt.Errorf("attempt %d names the wrong worker", a.Number)
		case reason == "" && (!began || x.fails), reason == "AGAIN" && !x.fails:
			return fmt.Errorf("attempt %d has an answer that no worker gave", a.Number)
		}
	}
	if reasons[""] != btoi(r.State == task.Succeeded) || reasons["AGAIN"] != r.FailedAttempts || reasons[task.ReasonWorkerLost] != r.LostAttempts {
		return fmt.Errorf("the record counts %d failed and %d lost attempts, and lists %v", r.FailedAttempts, r.LostAttempts, reasons)
	}
	return nil
}
