package sim

import (
	"context"
	"slices"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/core/task"
)

// An episode is a world without load, in which a test acts. Its one worker serves every balancer. The
// promises are checked afterwards, as for a seed.
type episode struct {
	*world
	t      *testing.T
	caller *caller
	// home has the function's home, and the caller uses another balancer if there is one.
	home *balancer
}

func enact(t *testing.T, balancers int, function string, act func(*episode)) {
	t.Helper()
	enactWith(t, balancers, function, func(*plan) {}, act)
}

// enactWith is enact with a change of the plan.
func enactWith(t *testing.T, balancers int, function string, change func(*plan), act func(*episode)) {
	t.Helper()
	p := &plan{
		Balancers: balancers, Functions: []string{function}, Workers: []workerPlan{{Serves: everyBalancer, Slots: 16}},
		Lease: 4 * time.Second, Heartbeat: 10 * time.Second, ClaimWindow: 20 * time.Second, DrainTimeout: time.Second, Retention: 24 * time.Hour,
	}
	p.chooseFunctionLimits(diceOf(0, function))
	if function == latest {
		p.Limits[latest] = admin.FunctionLimits{KeyMaxRunning: 1, OnLimit: admin.KeepLatest, Scope: admin.ScopeCluster}
	}
	change(p)
	inBubble(t, func(t *testing.T) {
		f := inWorld(t.Context(), p, "", func(w *world) {
			home := max(slices.IndexFunc(w.balancers, func(b *balancer) bool { return w.isHome(b, function) }), 0)
			c := &caller{w: w, Client: w.dial("caller", "", (home+1)%balancers)}
			act(&episode{w, t, c, w.balancers[home]})
		})
		for _, o := range f.broken {
			t.Error(f.tell(o))
		}
	})
}

func (w *world) isHome(b *balancer, function string) bool {
	settings, _ := w.store.Settings(w.ctx)
	probe := w.store.Share()
	defer func() { _ = probe.Release(w.ctx) }()
	journals, _ := probe.Beat(w.ctx)
	return slices.ContainsFunc(journals, func(j task.JournalInfo) bool { return j.HolderName == b.name && j.ID == task.Homes(settings)[function] })
}

func (x *episode) must(_ any, err error) {
	x.t.Helper()
	if err != nil {
		x.t.Fatal(err)
	}
}

// story returns a task of the key k. With dependencies, it runs whatever their outcomes are.
func (x *episode) story(id, function string, does script, after ...*story) *story {
	s := &story{id: id, script: does, after: after, task: client.DurableTask{ID: id, Function: function, Key: "k", Payload: []byte(id)}}
	for _, d := range after {
		s.task.After = client.After{IDs: append(s.task.After.IDs, d.id), Always: true}
	}
	return s
}

// enqueue enqueues a story, and gives it a second to start.
func (x *episode) enqueue(id, function string, does script, after ...*story) *story {
	s := x.story(id, function, does, after...)
	x.caller.enqueue(s)
	time.Sleep(time.Second)
	return s
}

func (x *episode) submit(ctx context.Context, id, function string, does script) (client.Outcome, error) {
	s := x.story(id, function, does)
	s.submitted = true
	x.history.add(s)
	return x.caller.Submit(ctx, client.Task{ID: id, Function: function, Key: "k", Payload: s.task.Payload})
}

func (x *episode) retry(s *story) {
	x.t.Helper()
	h := x.history
	h.locked(func() { h.actions = append(h.actions, &action{span: span{h.now(), never}, kind: retryOne, named: s}) })
	x.must(x.caller.RetryTask(x.ctx, s.id))
	time.Sleep(time.Second)
}

// attempt returns the nth attempt of a task, from 0, and fails the test if there is none.
func (x *episode) attempt(s *story, n int) attempt {
	x.t.Helper()
	x.history.mu.Lock()
	defer x.history.mu.Unlock()
	if len(s.attempts) <= n {
		x.t.Fatalf("too few attempts: %s", x.history.tell(s))
	}
	return *s.attempts[n]
}
