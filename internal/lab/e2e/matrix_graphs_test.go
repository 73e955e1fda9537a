package e2e

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// The functions of the tasks in graphs. The second has a home.
const anyStep, homedStep = "step", "homed-step"

// graphLoad enqueues random graphs, each in parts at different balancers. The result of a task is
// a digest of its inputs, so it is right only if each dependency has ended before, as expected.
type graphLoad struct {
	*matrix
	stop      context.CancelFunc
	producing sync.WaitGroup

	mu    sync.Mutex
	steps map[string]*graphStep // all that were sent
}

// graphStep is a task with its expected outcome.
type graphStep struct {
	after    client.After
	fails    bool   // its handler does
	result   string // empty if it does not succeed
	blocked  bool   // a dependency does not succeed, so it must never start
	returned bool   // a handler has run it
}

// startGraphLoad starts a worker for each of the balancers at the addresses, and clients.
func (m *matrix) startGraphLoad(addresses ...string) *graphLoad {
	t := m.t
	l := &graphLoad{matrix: m, steps: map[string]*graphStep{}}
	var working sync.WaitGroup
	for _, address := range addresses {
		conn, err := grpc.NewClient(address, worker.DialOptions(insecure.NewCredentials())...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { working.Wait(); _ = conn.Close() })
		working.Go(func() { // the balancer may be dead when it stops
			_ = worker.Run(t.Context(), conn, worker.Handlers{anyStep: l.handle, homedStep: l.handle}, worker.Options{Slots: 4, DrainTimeout: 1})
		})
	}
	if err := admin.New(m.nodes[0].client).SetFunctionLimits(t.Context(), homedStep, admin.FunctionLimits{Scope: admin.ScopeCluster, MaxRunning: 8}); err != nil {
		t.Fatal(err)
	}
	var clients []*client.Client
	for _, n := range m.nodes {
		c := dialClient(t, cmp.Or(n.proxied, n.address))
		t.Cleanup(func() { _ = c.Close() })
		clients = append(clients, c)
	}
	var ctx context.Context
	ctx, l.stop = context.WithCancel(t.Context())
	t.Cleanup(l.producing.Wait)
	rng := rand.New(rand.NewPCG(m.rng.Uint64(), 0))
	l.producing.Go(func() {
		for graph := 0; ctx.Err() == nil; graph++ {
			for part := range slices.Chunk(l.draw(rng, graph), 1+rng.IntN(8)) {
				for !l.send(clients[rng.IntN(len(clients))], part) && t.Context().Err() == nil {
					time.Sleep(50 * time.Millisecond)
				}
			}
			time.Sleep(300 * time.Millisecond)
		}
	})
	return l
}

func stepResult(id string, inputs []string) string {
	return fmt.Sprintf("%x", sha256.Sum256(fmt.Appendf(nil, "%s%q", id, inputs)))[:16]
}

// draw returns a random graph, and records its expected outcomes.
func (l *graphLoad) draw(rng *rand.Rand, graph int) (tasks []client.DurableTask) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range 16 {
		id, s := fmt.Sprintf("graph%d-%d", graph, i), &graphStep{fails: rng.IntN(16) == 0}
		var inputs []string
		for _, j := range rng.Perm(i)[:min(i, rng.IntN(4))] {
			s.after.IDs, inputs = append(s.after.IDs, tasks[j].ID), append(inputs, l.steps[tasks[j].ID].result)
		}
		if s.after.Pipe = len(inputs) == 1 && rng.IntN(2) == 0; !s.after.Pipe && len(inputs) > 0 {
			s.after.Always = rng.IntN(4) == 0
		}
		if s.blocked = !s.after.Always && slices.Contains(inputs, ""); !s.blocked && !s.fails {
			s.result = stepResult(id, inputs)
		}
		l.steps[id] = s
		tasks = append(tasks, client.DurableTask{ID: id, Function: []string{anyStep, anyStep, homedStep}[rng.IntN(3)], After: s.after})
	}
	return tasks
}

// send enqueues tasks, perhaps again, and reports whether all are acknowledged.
func (l *graphLoad) send(to *client.Client, tasks []client.DurableTask) bool {
	ctx, cancel := context.WithTimeout(l.t.Context(), probeLimit)
	defer cancel()
	return !slices.ContainsFunc(to.EnqueueAll(ctx, tasks), func(e client.Enqueued) bool { return e.Err != nil })
}

func (l *graphLoad) handle(_ context.Context, t worker.Task) ([]byte, error) {
	l.mu.Lock()
	s := l.steps[t.ID]
	early := slices.ContainsFunc(s.after.IDs, func(id string) bool { return !l.steps[id].returned && !l.steps[id].blocked })
	l.mu.Unlock()
	if early || s.blocked {
		l.t.Errorf("task %s has started, although its dependencies %v have not run or have failed", t.ID, s.after.IDs)
	}
	var inputs []string
	if s.after.Pipe {
		inputs = append(inputs, string(t.Payload))
	}
	for _, in := range t.Inputs {
		inputs = append(inputs, string(in.Result))
	}
	time.Sleep(50 * time.Millisecond) // so that tasks wait when a disturbance comes
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.returned = true; s.fails {
		return nil, worker.Fail("UNLUCKY", errors.New("it fails"))
	}
	return []byte(stepResult(t.ID, inputs)), nil
}

// check ends the load, and checks that each task gets its expected outcome.
func (l *graphLoad) check() {
	l.t.Helper()
	l.stop()
	l.producing.Wait()
	ctx, cancel := context.WithTimeout(l.t.Context(), testkit.Patience)
	defer cancel()
	at := l.nodes[l.rng.IntN(len(l.nodes))].client
	for id, s := range l.steps {
		_, _ = at.Wait(ctx, id) // some tasks fail
		info, err := at.Get(l.t.Context(), id)
		ok := string(info.Result) == s.result && !info.Finished.IsZero() && s.blocked == (info.Cause != nil)
		if err != nil || !ok || s.blocked && !l.steps[info.Cause.ID].fails {
			x, _ := at.Explain(l.t.Context(), id)
			l.t.Errorf("task %s: %+v, %v; want the result %q, blocked: %v; %+v", id, info, err, s.result, s.blocked, x)
		}
	}
	if n := l.number("SELECT count(*) FROM reparto.note"); n != 0 {
		l.t.Errorf("%d notes are left outside the outcomes", n)
	}
	l.t.Logf("%d tasks in graphs", len(l.steps))
	l.number("WITH gone AS (DELETE FROM reparto.outcome WHERE id LIKE 'graph%' RETURNING 1) SELECT count(*) FROM gone") // the other load checks listings
}
