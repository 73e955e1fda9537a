package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/balance/quota"
	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

func pick[T any](rng *rand.Rand, of ...T) T { return of[rng.IntN(len(of))] }

// randomTask returns a task whose times differ from those of all others, since the order of timers
// that end together is not defined.
func (r *coldRig) randomTask(rng *rand.Rand, n int, keys ...string) *task.Task {
	t := r.task(n, pick(rng, keys...))
	t.Function, t.Owner, t.Priority = pick(rng, "f", "f", "g"), pick(rng, "a", "a", "a", "b"), pick(rng, 3, 3, 3, 1)
	t.Payload = make([]byte, pick(rng, 1, 1, 1, 100, turnBytes))
	t.Durable.Backoff.Initial = pick(rng, time.Second, 10*time.Second) + time.Duration(n)
	runAt := r.now
	if rng.IntN(5) == 0 {
		runAt = runAt.Add(time.Duration(rng.Int64N(int64(time.Minute))))
		t.Durable.RunAt = runAt
	}
	t.Deadline = runAt.Add(pick(rng, time.Hour, time.Hour, time.Duration(rng.Int64N(int64(time.Minute)))) + time.Duration(n))
	return t
}

// act performs one random fact. It draws the same numbers for rigs that look the same from outside.
func (r *coldRig) act(rng *rand.Rand, tasks *int) (refusals []error) {
	function := pick(rng, "f", "g")
	switch n := rng.IntN(100); {
	case n < 25:
		for range 1 + rng.IntN(4) {
			*tasks++
			_, _, err := r.s.Submit(r.now, r.randomTask(rng, *tasks, "", "k", "k", "l"))
			refusals = append(refusals, err)
		}
	case n < 75 && len(r.running) > 0:
		slices.SortFunc(r.running, func(a, b Effect) int { return slices.Compare([]byte(a.TaskID), []byte(b.TaskID)) })
		r.answer(rng.IntN(len(r.running)), pick(rng, nil, nil, nil, &task.Failure{Retry: true}))
	case n < 80:
		id := r.task(rng.IntN(*tasks+1), "").ID
		r.read(id)
		if ref, ok := r.s.Find(id); ok {
			r.s.Cancel(r.now, ref, task.ReasonCancelled)
		}
	case n < 85 && r.workers[function] == nil:
		r.join(function, 1+rng.IntN(5), 0)
	case n < 86 && r.workers[function] != nil && len(r.workers[function].assignments) < 2:
		r.leave(function)
	case n < 88:
		r.s.LimitFunction(r.now, function, pick(rng, task.FunctionLimits{}, task.FunctionLimits{KeyMaxRunning: 1},
			task.FunctionLimits{MaxRunning: 2}, task.FunctionLimits{KeyRate: task.Rate{Count: 1, Per: time.Second}}))
	case n < 90:
		r.s.Pause(r.now, function, rng.IntN(3) == 0)
	default:
		r.advance(time.Duration(rng.Int64N(int64(5 * time.Second))))
	}
	r.settle()
	r.advance(time.Duration(1 + rng.IntN(1e6)))
	return refusals
}

// TestCold_WindowOfAFewTasks_ChangesNothing gives the same facts to a State that has all tasks in
// memory and to one that has hardly any.
func TestCold_WindowOfAFewTasks_ChangesNothing(t *testing.T) {
	for seed := range testkit.Scale[uint64](5, 100) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			o := Options{MaxDurableTasks: 100, Aging: 10 * time.Second}
			warm := newColdRig(t, o)
			o.Window = 1 + int(seed%4)
			cold := newColdRig(t, o)
			rigs := []*coldRig{warm, cold}
			for _, r := range rigs {
				r.s.Quotas.SetLimits(quota.Limits{Tasks: 80, Bytes: 20 * turnBytes}, nil)
			}
			var tasks [2]int
			for step := range uint64(300) {
				var seen [2]string
				for i, r := range rigs {
					refusals := r.act(rand.New(rand.NewPCG(seed, step)), &tasks[i])
					seen[i] = fmt.Sprintln(refusals, r.observed())
				}
				if seen[0] != seen[1] {
					t.Fatalf("step %d, all in memory:\n%s\nwith a window:\n%s", step, seen[0], seen[1])
				}
			}
			if warm.mostCold > 0 || cold.mostCold < 10 {
				t.Errorf("up to %d tasks were cold with a window, and %d without", cold.mostCold, warm.mostCold)
			}
		})
	}
}

// coldChaos lets reads and writes overlap and fail, while clients repeat tasks and the balancer
// restarts. Its keys don't fit into memory.
type coldChaos struct {
	*coldRig
	rng          *rand.Rand
	tasks        []*task.Task
	acknowledged map[string]bool
	newIDs       bool             // no client repeats an ID
	change       func(*task.Task) // of each new task; may be nil
}

func (c *coldChaos) submit() {
	t := c.randomTask(c.rng, len(c.tasks), "", "k", "k", "k", fmt.Sprint(c.rng.IntN(30)), fmt.Sprint(c.rng.IntN(30)))
	if c.change != nil {
		c.change(t)
	}
	if old := c.rng.IntN(8 * (len(c.tasks) + 1)); !c.newIDs && old < len(c.tasks) && c.acknowledged[c.tasks[old].ID] {
		t.ID = c.tasks[old].ID
		if c.rng.IntN(3) == 0 {
			t.Durable, t.OwnID = nil, true
		}
	} else {
		c.tasks = append(c.tasks, t)
	}
	if !c.s.Writes.storeDown {
		_, _, _ = c.s.Submit(c.now, t) // a refused task is not acknowledged
	}
}

func (c *coldChaos) continueWrite() {
	switch n := c.rng.IntN(20); {
	case c.writing == nil:
		c.beginWrite()
	case n < 8:
		c.applyWrite()
	case n < 9:
		c.failWrite()
	default:
		for _, id := range c.endWrite() {
			c.acknowledged[id] = true
		}
		if n == 9 {
			c.s.Pager.SetShelves(c.now, must(c.store.Shelves(c.t.Context())))
		}
	}
}

func (c *coldChaos) continueRead() {
	switch n := c.rng.IntN(20); {
	case c.query == nil:
		c.query = c.s.Pager.Query([]string{c.task(c.rng.IntN(len(c.tasks)+1), "").ID})
	case n < 10:
		c.applyRead()
	case n < 11:
		c.s.Pager.NotLoaded()
		c.query, c.pages = nil, nil
	default:
		c.endRead()
	}
}

func (c *coldChaos) act() {
	function := pick(c.rng, "f", "g")
	switch n := c.rng.IntN(1000); {
	case n < 200:
		c.submit()
	case n < 500:
		c.continueWrite()
	case n < 800:
		c.continueRead()
	case n < 900 && len(c.running) > 0:
		c.answer(c.rng.IntN(len(c.running)), pick(c.rng, nil, nil, nil, &task.Failure{Retry: true}))
	case n < 920:
		if ref, ok := c.s.Find(c.task(c.rng.IntN(len(c.tasks)+1), "").ID); ok {
			c.s.Cancel(c.now, ref, task.ReasonCancelled)
		}
	case n < 930 && c.workers[function] == nil:
		c.join(function, 1+c.rng.IntN(4), pick(c.rng, 0, 0, 50))
	case n < 933 && c.workers[function] != nil:
		c.leave(function)
	case n == 999:
		c.restart()
	default:
		c.now = c.now.Add(time.Duration(c.rng.Int64N(int64(500 * time.Millisecond))))
		c.s.Tick(c.now)
	}
	c.now = c.now.Add(time.Microsecond)
	c.step()
}

func TestCold_OverlappingAndFailingCalls_EachTaskEndsOnce(t *testing.T) {
	overflowed := false
	for seed := range testkit.Scale[uint64](10, 300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := &coldChaos{coldRig: newColdRig(t, Options{Window: 3, MaxWarmTasks: 48}), rng: rand.New(rand.NewPCG(seed, 1)), acknowledged: map[string]bool{}}
			for range 1500 {
				c.act()
				overflowed = overflowed || len(c.s.Pager.overflows) > 0
			}
			c.windDown()
		})
	}
	if !overflowed {
		t.Error("no overflow was used")
	}
}

func TestCold_DueTasksOverfillTheMemory_EachTaskEndsOnce(t *testing.T) {
	testkit.Long(t)
	for seed := range testkit.Scale[uint64](10, 300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := &coldChaos{coldRig: newColdRig(t, Options{Window: 3, MaxWarmTasks: 16}), rng: rand.New(rand.NewPCG(seed, 1)), acknowledged: map[string]bool{}}
			c.change = func(tk *task.Task) {
				tk.Durable.RunAt = c.now.Add(15 * time.Second)
				tk.Deadline = tk.Deadline.Add(15 * time.Second)
			}
			for range 2500 {
				c.act()
			}
			c.windDown()
		})
	}
}

// wantCounts compares the counts of the State with the tasks in the store.
func (c *coldChaos) wantCounts() {
	page, _, _ := c.store.List(c.t.Context(), task.Query{Limit: 10_000})
	if n := len(slices.DeleteFunc(page, func(r task.Record) bool { return r.State.Terminal() })); n != c.s.counts.durables {
		c.t.Fatalf("the store has %d unfinished tasks, and the State counts %d", n, c.s.counts.durables)
	}
}

func (c *coldChaos) wantOutcomes() {
	for id := range c.acknowledged {
		if r := must(c.store.Get(c.t.Context(), id)); r == nil || !r.State.Terminal() {
			c.t.Errorf("task %s was acknowledged, and the store has %+v", id, r)
		}
	}
}

func (c *coldChaos) wantAllEnded() {
	c.wantOutcomes()
	if left := must(c.store.Shelves(c.t.Context())); !c.s.Empty() || c.s.Pager.shelves+len(left)+c.s.Quotas.Owners() > 0 {
		c.t.Errorf("left: %+v, %d shelves, %d owners, and in the store %+v", c.s.Counts(), c.s.Pager.shelves, c.s.Quotas.Owners(), left)
	}
}

// endFaults completes the calls of the store, and gives each function a worker.
func (c *coldChaos) endFaults() {
	if c.query != nil {
		c.endRead()
	}
	if c.writing != nil {
		c.endWrite()
	}
	c.write()
	c.settle()
	for _, f := range []string{"f", "g"} {
		if c.workers[f] != nil {
			c.leave(f)
		}
		c.join(f, 2, 0)
	}
}

// windDown ends the faults, and verifies that all tasks end.
func (c *coldChaos) windDown() {
	c.endFaults()
	c.wantCounts()
	for range 100 { // much less than the time to live of most
		c.drain()
		c.advance(2 * time.Second)
		c.write()
	}
	c.wantAllEnded()
}
