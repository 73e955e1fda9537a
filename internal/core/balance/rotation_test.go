package balance

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// adoptBeside replaces the State by one that has so many tasks that never leave memory, and then adopts
// the store.
func (r *coldRig) adoptBeside(ballast int) {
	r.reset()
	for i := range ballast {
		waiting := stored(fmt.Sprint("ballast", i), r.now)
		waiting.Function, waiting.State, waiting.Deadline = "ballast", task.Scheduled, r.now.Add(24*time.Hour)
		waiting.SetAfter(task.After{IDs: []string{"never"}, Count: 1, Open: 1})
		r.s.Restore(r.now, &waiting, r.now)
	}
	a := r.s.Adopt(r.now)
	for p := (&task.Page{Limit: 5}); r.addPage(a, p); {
		r.write()
	}
	r.write()
	r.s.SetShelves(r.now, must(r.store.Shelves(r.t.Context())))
	a.End()
	r.step()
}

// addPage passes the next page to an adoption, and reports whether more follow.
func (r *coldRig) addPage(a *Adoption, p *task.Page) bool {
	page, next, _ := r.store.Load(r.t.Context(), *p)
	a.Add(r.now, page)
	a.EndPage()
	a.Cooling, p.After = 0, next
	return next != ""
}

// round runs a round if tasks are left out, and calls between after each page. It gives up after a
// restart or a failed write.
func (r *coldRig) round(between func()) {
	s := r.s
	if s.LeftOut() == 0 {
		return
	}
	a := s.BeginRound(r.now)
	defer a.End()
	for p, more := (&task.Page{Limit: 5}), true; r.s == s && !s.changes.storeDown; between() {
		if !more {
			a.Rotate(r.now)
			r.step()
			return
		}
		more = r.addPage(a, p)
	}
}

// resolve gives the waiting tasks the stored outcomes of their dependencies.
func (r *coldRig) resolve() {
	for _, e := range r.s.tasks.entries {
		if e.isUnsettled() && e.waitsForTasks() && e.d.stored != task.None {
			if d := must(r.store.Get(r.t.Context(), e.task.After().IDs[0])); d != nil && d.State.Terminal() {
				r.s.Resolve(r.now, e.ref, 0, d.Ending(true))
			}
		}
	}
	r.step()
}

// vary gives some new tasks a dependency, or another standing.
func (c *keyChaos) vary(t *task.Task) {
	t.Durable.TTL, t.Durable.Submitted = t.Deadline.Sub(c.now), c.rng.IntN(8) == 0
	if n := len(c.tasks) - 1 - c.rng.IntN(30); c.rng.IntN(4) == 0 && n >= 0 && c.acknowledged[c.tasks[n].ID] {
		t.SetAfter(task.After{IDs: []string{c.tasks[n].ID}, Count: 1, Open: 1, Always: true, OmitResults: true})
	}
}

// adoptOften acts at random between adoptions, and then lets all tasks end while memory stays full.
func (c *keyChaos) adoptOften() (leftOut int) {
	c.change = c.vary
	for step := range 1200 {
		if c.actAndNote(); step%400 == 350 {
			c.adoptBeside(30 + c.rng.IntN(30))
			leftOut += c.s.LeftOut()
		} else if step%30 == 0 {
			c.resolve()
			c.round(c.actAndNote)
		}
	}
	c.endFaults()
	for range 200 { // much less than the time to live of most
		c.resolve()
		c.drain()
		c.advance(2 * time.Second)
		c.write()
		c.round(c.settle)
	}
	return leftOut
}

func TestRounds_FullMemoryAndFaults_AllTasksEndInTheOrderOfTheirKeys(t *testing.T) {
	for name, limits := range map[string]task.FunctionLimits{
		"keep-latest": latest, "strict": {KeyOrder: task.StrictOrder}, "debounce": {KeyDebounce: time.Second}, "keep-first": {OnLimit: task.KeepFirst},
	} {
		leftOut := 0
		for seed := range testkit.Scale[uint64](4, 150) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				c := newKeyChaos(t, seed, limits)
				leftOut += c.adoptOften()
				c.wantOutcomes()
				c.wantNoStaleStart()
			})
		}
		if leftOut == 0 {
			t.Errorf("%s: no task was left out", name)
		}
	}
}

func TestKeepLatest_TasksWaitForARound_ColdBacklogIsNotRead(t *testing.T) {
	const tasks, most = 300, 48
	r := newColdRig(t, Options{Window: 3, MaxWarmTasks: most})
	r.limits = map[string]task.FunctionLimits{"f": latest}
	r.restart()
	for n := range tasks {
		r.enqueue(r.task(n, fmt.Sprint(n)))
	}
	r.adoptBeside(most + 1)
	r.join("f", 1, 0)
	if r.drain(); r.s.LeftOut() == 0 || r.s.Cold() == 0 || r.s.Warm() > most+most/4 {
		t.Fatalf("%d tasks are left out, %d cold and %d in memory", r.s.LeftOut(), r.s.Cold(), r.s.Warm())
	}
	for range tasks {
		r.round(r.settle)
		r.drain()
	}
	if len(r.started["f"]) != tasks {
		t.Errorf("%d tasks of %d have started", len(r.started["f"]), tasks)
	}
}
