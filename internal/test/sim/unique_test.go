package sim

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

var uniqueSeeds = flag.Uint64("sim.unique", 0, "how many seeds the unique tasks get (default: a few)")

func (s *sharedStore) Originals(ctx context.Context, claims []string) (map[string]task.Original, error) {
	return call(ctx, s, func() (map[string]task.Original, error) { return s.Store.Originals(ctx, claims) })
}

// The functions of the unique tasks. The second frees its values at the start.
const untilEnd, untilStart = "until-end", "until-start"

// A uniqueClaim is what duplicates have in common.
type uniqueClaim struct{ function, key, value string }

// A uniqueRequest is one task of a call of EnqueueAll.
type uniqueRequest struct {
	span
	claim  uniqueClaim
	id     string
	answer string // its own ID or the holder's; empty after an error
}

// uniqueLoad has callers at all balancers compete for a few values. The history's mutex guards its fields.
type uniqueLoad struct {
	w        *world
	requests []*uniqueRequest
	starts   map[string][]moment // of the handlers of each task
}

func (u *uniqueLoad) handle(ctx context.Context, t worker.Task) ([]byte, error) {
	h := u.w.history
	h.locked(func() { u.starts[t.ID] = append(u.starts[t.ID], h.now()) })
	if t.Owner != "bob" || t.Enqueued.IsZero() {
		u.w.findings.report(oneHolder, nil, "the handler of %s gets the owner %q and the time %v", t.ID, t.Owner, t.Enqueued)
	}
	d := diceOf(u.w.plan.Seed, t.ID)
	sleep(ctx, d.between(0, pick(d, 10*time.Millisecond, time.Second)))
	if t.Attempt == 1 && d.chance(20) {
		return nil, worker.Retry(errStore, time.Second)
	}
	return nil, ctx.Err()
}

// compete sends batches at the same moments as the other callers, until ctx ends.
func (u *uniqueLoad) compete(ctx context.Context, number int) {
	w, name := u.w, fmt.Sprint("u", number)
	d, c := diceOf(w.plan.Seed, name), w.dial(name, "bob", number%w.plan.Balancers)
	const beat = 2 * time.Second
	for round := 0; sleep(ctx, time.Until(time.Now().Truncate(beat).Add(beat))); round++ {
		sleep(ctx, d.between(0, pick(d, 0, 40*time.Millisecond)))
		var tasks []client.DurableTask
		for i := range 1 + d.IntN(4) {
			function := pick(d, untilEnd, untilStart)
			tasks = append(tasks, client.DurableTask{
				ID: fmt.Sprint(name, "-", round, "-", i), Function: function, Key: pick(d, "", "k"), MaxAttempts: 50,
				Unique: pick(d, "a", "b"), UniqueUntilStart: function == untilStart, Delay: pick(d, 0, 0, 5*time.Second),
			})
		}
		limited, cancel := context.WithTimeout(w.ctx, pick(d, time.Second, 20*time.Second)) // some give up early
		var answers []client.Enqueued
		sent := w.history.during(func() { answers = c.EnqueueAll(limited, tasks) })
		cancel()
		for i, t := range tasks {
			r := &uniqueRequest{span: sent, claim: uniqueClaim{t.Function, t.Key, t.Unique}, id: t.ID}
			if answers[i].Err == nil {
				r.answer = answers[i].ID
			}
			w.history.locked(func() { u.requests = append(u.requests, r) })
		}
	}
}

// run returns when the callers and the faults have stopped, and all tasks have ended.
func (u *uniqueLoad) run(w *world) {
	u.w = w
	ctx, cancel := context.WithTimeout(w.ctx, loadTime)
	defer cancel()
	var actors sync.WaitGroup
	actors.Go(func() { w.injectFaults(ctx) })
	if w.plan.has(setbacks) {
		actors.Go(func() { w.setStoreBack(ctx) })
	}
	for number := range 4 {
		actors.Go(func() { u.compete(ctx, number) })
	}
	actors.Wait()
	for began := time.Now(); time.Since(began) < 2*stallLimit; sleep(w.ctx, 5*time.Second) {
		open, listed := w.list()
		if listed && len(open) == 0 && w.held() == "" {
			return
		}
	}
	w.findings.report(everyTaskEnds, nil, "unique tasks or their memory are left: %s", w.held())
}

// uniquePlan takes the cluster of a seed, and gives it all faults. Some functions get a home or an order.
func uniquePlan(seed uint64, handle worker.Handler) *plan {
	p, d := planOf(seed), diceOf(seed, "unique")
	p.Features, p.Faults, p.Retention = []feature{owners}, allFaults, 24*time.Hour
	p.FaultTime, p.FaultsApart, p.LongestFault = loadTime, 12*time.Second, 10*time.Second
	p.handlers = worker.Handlers{untilEnd: handle, untilStart: handle}
	if seed%3 == 0 {
		p.several(d)
		p.Features = append(p.Features, setbacks)
	}
	if d.chance(60) {
		p.enoughWorkers()
		p.Limits[pick(d, untilEnd, untilStart)] = pick(d,
			admin.FunctionLimits{KeyOrder: admin.StrictOrder}, admin.FunctionLimits{MaxRunning: 3, Scope: admin.ScopeCluster})
	}
	if seed%4 == 2 { // as a client of 0.6.0 leaves them
		p.enoughWorkers()
		p.Limits[untilEnd] = admin.FunctionLimits{OnLimit: admin.KeepFirst}
		p.Limits[untilStart] = p.Limits[untilEnd]
	}
	return p
}

func TestUniqueTasks_WithFaults_HaveOneHolderThatRuns(t *testing.T) {
	var total uniqueCases
	for seed := range max(*uniqueSeeds, testkit.Scale[uint64](3, 16)) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				u := &uniqueLoad{starts: map[string][]moment{}}
				f := inWorld(t.Context(), uniquePlan(seed, u.handle), dir, u.run)
				u.check(f, &total)
				for _, o := range slices.DeleteFunc(f.broken, func(o finding) bool { return f.known(o) != nil }) {
					t.Error(f.tell(o))
				}
			})
		})
	}
	t.Logf("%+v", total)
	if min(total.stored, total.dropped) < leastJudged || total.excused > total.stored+total.dropped {
		t.Error("the checks have judged too few cases")
	}
}
