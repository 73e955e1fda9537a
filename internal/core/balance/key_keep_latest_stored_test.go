package balance

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// Kinds of tasks, as changes of an ordinary one.
var (
	ordinaryTask  = func(*task.Task) {}
	submittedTask = func(t *task.Task) { t.Durable.Submitted = true }
	callbackTask  = func(t *task.Task) { t.ID = task.CallbackID(t.ID, "") }
	manualTask    = func(t *task.Task) { t.Durable.Manual = true }
)

// newOvertakingRig has an older task of key k that is cold: in a backoff, or waiting for its answer.
func newOvertakingRig(t *testing.T, kind func(*task.Task)) (_ *coldRig, older string) {
	return newOvertakingRigOf(t, "f", kind)
}

func newOvertakingRigOf(t *testing.T, function string, kind func(*task.Task)) (_ *coldRig, older string) {
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 16})
	r.limits = map[string]task.FunctionLimits{function: latest}
	r.reset()
	r.fillWarm()
	r.limits[function] = latest
	r.join(function, 1, 0)
	tk := r.task(0, "k")
	tk.Function = function
	kind(tk)
	r.enqueue(tk)
	if !tk.Manual() {
		r.answer(0, &task.Failure{Retry: true, RetryAfter: time.Minute})
	}
	r.settle()
	if r.s.Knows(tk.ID) {
		t.Fatal("the older task is not cold")
	}
	return r, tk.ID
}

func TestKeepLatest_NewerTaskStartsWhileTheOlderIsCold_OvertakesItByTheirKinds(t *testing.T) {
	for name, c := range map[string]struct {
		older, newer func(*task.Task)
		overtaken    bool
	}{
		"ordinary by ordinary":  {ordinaryTask, ordinaryTask, true},
		"ordinary by submitted": {ordinaryTask, submittedTask, true},
		"ordinary by callback":  {ordinaryTask, callbackTask, true},
		"ordinary by manual":    {ordinaryTask, manualTask, false},
		"callback by ordinary":  {callbackTask, ordinaryTask, true},
		"callback by callback":  {callbackTask, callbackTask, false},
		"manual by ordinary":    {manualTask, ordinaryTask, true},
		"manual by manual":      {manualTask, manualTask, true},
	} {
		for _, restarts := range []bool{false, true} {
			t.Run(fmt.Sprint(name, "/", restarts), func(t *testing.T) {
				r, older := newOvertakingRig(t, c.older)
				newer := r.task(1, "k")
				c.newer(newer)
				r.enqueue(newer)
				r.runOrAnswer(newer)
				if restarts {
					r.restart()
				}
				r.read(older)
				r.settle()
				if overtaken := r.outcomes[older] == task.Cancelled; overtaken != c.overtaken {
					t.Errorf("the outcomes are %v", r.outcomes)
				}
			})
		}
	}
}

func (r *coldRig) runOrAnswer(t *task.Task) {
	if t.Manual() {
		r.read(t.ID)
		ref, _ := r.s.Find(t.ID)
		if err := r.s.Answer(r.now, ref, &task.Answer{Function: t.Function, Attempt: 1}); err != nil {
			r.t.Fatal(err)
		}
	}
	r.drain()
	if r.outcomes[t.ID] != task.Succeeded {
		r.t.Fatalf("the newer task has not succeeded: %v", r.outcomes)
	}
}

func TestKeepLatest_SubmittedTaskOvertakesAColdOne_OutlivesItsCaller(t *testing.T) {
	r, _ := newOvertakingRig(t, ordinaryTask)
	if !r.s.KeepLatest.MustStore("f") {
		t.Error("a submitted task need not be stored")
	}
	newer := r.task(1, "k")
	submittedTask(newer)
	r.enqueue(newer)
	if stored := must(r.store.Get(t.Context(), newer.ID)); stored.State != task.Running || stored.Durable.Submitted {
		t.Errorf("the newer task is stored as %+v", stored.Durable)
	}
}

func TestKeepLatest_CallOfAMethodOvertakesAColdTask_StaysACall(t *testing.T) {
	const method = "/shop.Bank/Charge"
	r, _ := newOvertakingRigOf(t, method, ordinaryTask)
	newer := r.task(1, "k")
	newer.Function = method
	submittedTask(newer)
	r.enqueue(newer)
	if stored := must(r.store.Get(t.Context(), newer.ID)); stored.Durable.Submitted || !stored.IsStoredCall() {
		t.Errorf("the call is stored as %+v", stored.Durable)
	}
}

func TestKeepLatest_NewerTaskIsRefusedByTheStore_OvertakesNone(t *testing.T) {
	r, older := newOvertakingRig(t, ordinaryTask)
	must(r.s.submitAny(r.now, r.task(1, "k")))
	r.step()
	r.beginWrite()
	r.applyWrite()
	r.failWrite()
	r.write()
	r.advance(2 * time.Minute)
	if !slices.Equal(r.started["f"], []string{older, older}) {
		t.Errorf("%v have started; the outcomes are %v", r.started["f"], r.outcomes)
	}
}

func TestKeepLatest_NewerTaskStartsDuringTheRead_OvertakesTheOlder(t *testing.T) {
	r, older := newOvertakingRig(t, ordinaryTask)
	r.query = r.s.Pager.Query([]string{older})
	r.applyRead()
	r.enqueue(r.task(1, "k"))
	r.drain()
	r.endRead()
	r.settle()
	if r.outcomes[older] != task.Cancelled {
		t.Errorf("the outcomes are %v", r.outcomes)
	}
}

func TestKeepLatest_OlderDelayedTaskStartsLast_LeavesTheMarkOfTheNewer(t *testing.T) {
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 16})
	r.fillWarm()
	r.s.LimitFunction(r.now, "f", latest)
	r.join("f", 1, 0)
	delayed := r.task(0, "k")
	delayed.Durable.RunAt = r.now.Add(10 * time.Second)
	r.enqueue(delayed)
	r.enqueue(r.task(1, "k"))
	r.answer(0, &task.Failure{Retry: true, RetryAfter: time.Minute})
	r.settle()
	r.enqueue(r.task(2, "k"))
	for range 2 {
		r.drain()
		r.advance(30 * time.Second)
	}
	if want := []string{"t00001", "t00002", "t00000"}; !slices.Equal(r.started["f"], want) {
		t.Errorf("%v have started; want %v", r.started["f"], want)
	}
}

func TestKeepLatest_TaskRetriedByHandStartsAfterARestart_LeavesTheMarkOfTheNewer(t *testing.T) {
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 16})
	r.limits = map[string]task.FunctionLimits{"f": latest}
	r.reset()
	r.fillWarm()
	r.limits["f"] = latest
	r.join("f", 1, 0)
	for n, failure := range []*task.Failure{{}, {Retry: true, RetryAfter: time.Minute}, nil} {
		tk := r.task(n, "k")
		tk.Durable.TTL = time.Hour
		r.enqueue(tk)
		r.answer(0, failure)
		r.settle()
	}
	r.leave("f")
	r.s.ForgetKept("t00000")
	delete(r.outcomes, "t00000")
	r.s.Revive(r.now, must(r.store.Get(t.Context(), "t00000")))
	r.settle()
	r.restart()
	r.join("f", 1, 0)
	for range 2 {
		r.drain()
		r.advance(time.Minute)
	}
	if want := []string{"t00000", "t00001", "t00002", "t00000"}; !slices.Equal(r.started["f"], want) {
		t.Errorf("%v have started; want %v; the outcomes are %v", r.started["f"], want, r.outcomes)
	}
}

// adoptBeside replaces the State by one that has so many pinned tasks, and then adopts the store.
func (r *coldRig) adoptBeside(ballast int) {
	r.reset()
	for i := range ballast {
		waiting := stored(fmt.Sprint("ballast", i), r.now)
		waiting.Function, waiting.State, waiting.Deadline = "ballast", task.Scheduled, r.now.Add(24*time.Hour)
		waiting.SetAfter(task.After{IDs: []string{"never"}, Count: 1, Open: 1})
		r.s.Restore(r.now, &waiting, r.now)
	}
	r.s.Marks.SetJournals(nil, true)
	a := r.s.Adopt(r.now)
	for p := (task.Page{Limit: 5}); ; {
		page, next, _ := r.store.Load(r.t.Context(), p)
		lookup := r.lookUp(page)
		a.Add(r.now, page)
		lookup.End()
		a.EndPage()
		r.step()
		r.write()
		if p.After = next; next == "" {
			break
		}
	}
	r.write()
	r.s.Pager.SetShelves(r.now, must(r.store.Shelves(r.t.Context())))
	a.End()
	r.s.Marks.SetJournals(nil, false)
	r.step()
}

// resolve gives the waiting tasks the stored outcomes of their dependencies.
func (r *coldRig) resolve() {
	for _, e := range r.s.tasks.entries {
		if e.isUnsettled() && e.waitsForTasks() && e.d.stored != task.None {
			if d := must(r.store.Get(r.t.Context(), e.task.After().IDs[0])); d != nil && d.State.Terminal() {
				r.s.Dependencies.Resolve(r.now, e.ref, 0, d.Ending(true))
			}
		}
	}
	r.step()
}

// vary gives some new tasks a dependency, or another replacement class.
func (c *keyChaos) vary(t *task.Task) {
	t.Durable.TTL, t.Durable.Submitted = t.Deadline.Sub(c.now), c.rng.IntN(8) == 0
	if n := len(c.tasks) - 1 - c.rng.IntN(30); c.rng.IntN(4) == 0 && n >= 0 && c.acknowledged[c.tasks[n].ID] {
		t.SetAfter(task.After{IDs: []string{c.tasks[n].ID}, Count: 1, Open: 1, Always: true, OmitResults: true})
	}
}

// adoptOften acts at random between adoptions, and then lets all tasks end while memory stays full. It returns
// by how many tasks the adoptions have exceeded the limit.
func (c *keyChaos) adoptOften() (beyond int) {
	c.change = c.vary
	for step := range 1200 {
		c.actAndNote()
		if step%400 == 350 {
			c.adoptBeside(30 + c.rng.IntN(30))
			beyond += c.s.admission.beyondWarm()
		} else if step%30 == 0 {
			c.resolve()
		}
	}
	c.endFaults()
	for range 200 { // much less than the time to live of most
		c.resolve()
		c.drain()
		c.advance(2 * time.Second)
		c.write()
	}
	return beyond
}

func TestAdoption_FullMemoryAndFaults_AllTasksEndInTheOrderOfTheirKeys(t *testing.T) {
	for name, limits := range map[string]task.FunctionLimits{
		"keep-latest": latest,
		"strict":      {KeyOrder: task.StrictOrder},
		"debounce":    {KeyDebounce: time.Second},
		"keep-first":  {OnLimit: task.KeepFirst},
	} {
		beyond := 0
		for seed := range testkit.Scale[uint64](4, 150) {
			t.Run(fmt.Sprint(name, "/", seed), func(t *testing.T) {
				c := newKeyChaos(t, seed, limits)
				beyond += c.adoptOften()
				c.wantOutcomes()
				c.wantNoStaleStart()
			})
		}
		if beyond == 0 {
			t.Errorf("%s: no adoption has exceeded the limit", name)
		}
	}
}

func TestAdoptionRoom_Missing(t *testing.T) {
	for _, c := range []struct {
		room            AdoptionRoom
		pinned, missing int
	}{
		{AdoptionRoom{}, 1 << 40, 0},
		{AdoptionRoom{Limit: 1600, Pinned: 800}, 800, 0},
		{AdoptionRoom{Limit: 1600, Pinned: 800}, 900, 100},
		{AdoptionRoom{Limit: 1600, Pinned: 1700}, 0, 0},
		{AdoptionRoom{Limit: 1600, Pinned: 100}, 1800, 0},
		{AdoptionRoom{Limit: 1600}, 1801, 201},
	} {
		if got := c.room.Missing(c.pinned); got != c.missing {
			t.Errorf("%+v lacks %d for %d; want %d", c.room, got, c.pinned, c.missing)
		}
	}
}

func TestKeepLatest_DueDelayedTaskIsLoadedAndStarts_LeavesTheMarkOfTheNewer(t *testing.T) {
	for name, load := range map[string]func(*coldRig){
		"restart":  (*coldRig).restart,
		"adoption": func(r *coldRig) { r.adoptBeside(0) },
	} {
		t.Run(name, func(t *testing.T) {
			r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 16})
			r.limits = map[string]task.FunctionLimits{"f": latest}
			r.reset()
			r.fillWarm()
			r.limits["f"] = latest
			r.join("f", 1, 0)
			delayed := r.task(0, "k")
			delayed.Durable.RunAt = r.now.Add(10 * time.Second)
			r.enqueue(delayed)
			r.enqueue(r.task(1, "other"))
			r.drain()
			r.enqueue(r.task(2, "k"))
			r.answer(0, &task.Failure{Retry: true, RetryAfter: time.Minute})
			r.settle()
			r.enqueue(r.task(3, "k"))
			r.drain()
			r.leave("f")
			r.opt.MaxWarmTasks = 1000
			r.s.SetLimits(r.opt)
			r.advance(20 * time.Second)
			if !r.s.Knows(delayed.ID) || r.s.Knows("t00002") {
				t.Fatal("the delayed task must be warm, and the one in a backoff cold")
			}
			load(r)
			r.join("f", 1, 0)
			for range 2 {
				r.drain()
				r.advance(time.Minute)
			}
			if want := []string{"t00001", "t00002", "t00003", "t00000"}; !slices.Equal(r.started["f"], want) {
				t.Errorf("%v have started; want %v; the outcomes are %v", r.started["f"], want, r.outcomes)
			}
		})
	}
}
