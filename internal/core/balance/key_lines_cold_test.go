package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/test/testkit"
)

// newLineRig returns a rig whose function f is in strict order, with tasks of mixed priorities.
func newLineRig(t *testing.T, o Options, tasks, keys int) *coldRig {
	r := newColdRig(t, o)
	r.limits = map[string]task.FunctionLimits{"f": {KeyOrder: task.StrictOrder}}
	r.restart()
	for n := range tasks {
		tk := r.task(n, fmt.Sprint("k", n%keys))
		tk.Priority = task.Idle - n%task.Idle
		r.enqueue(tk)
	}
	return r
}

func TestColdLines_LongerThanMemory_RunInOrder(t *testing.T) {
	const tasks, keys, most = 180, 3, 64
	for _, kind := range []string{"live", "restarted", "stored warm"} {
		t.Run(kind, func(t *testing.T) {
			o := Options{MaxWarmTasks: most}
			if kind == "stored warm" {
				o.MaxWarmTasks = 0
			}
			r := newLineRig(t, o, tasks, keys)
			if kind != "live" {
				r.opt.MaxWarmTasks, r.mostWarm = most, 0
				r.restart()
				r.settle()
			}
			if infos, _ := r.s.Keys(r.now, "f", "", keys); len(infos) != keys || infos[0].Behind != tasks/keys-1 {
				t.Errorf("the keys are %+v", infos)
			}
			r.join("f", 5, 0)
			r.drain()
			if r.wantOrder(tasks, keys); r.mostWarm > most {
				t.Errorf("up to %d tasks were in memory", r.mostWarm)
			}
		})
	}
}

func TestColdLines_OrderIsReplaced_AllTasksEndInBoundedMemory(t *testing.T) {
	const tasks, most = 150, 64
	for _, l := range []task.FunctionLimits{{}, {KeyDebounce: time.Second}, {KeyMaxRunning: 1, OnLimit: task.KeepLatest}} {
		r := newLineRig(t, Options{MaxWarmTasks: most}, tasks, 1)
		r.s.LimitFunction(r.now, "f", l)
		r.enqueue(r.task(tasks, "k0"))
		r.advance(time.Minute)
		r.join("f", 2, 0)
		if r.drain(); len(r.outcomes) != tasks+1 || r.mostWarm > most || !l.IsZero() && !slices.IsSorted(r.started["f"]) {
			t.Errorf("%+v: %d tasks have ended, up to %d were in memory, and %v have started", l, len(r.outcomes), r.mostWarm, r.started["f"])
		}
	}
}

func TestColdLines_HeldTasksAreCancelledFromTheHead_OnlyTheOthersStart(t *testing.T) {
	const tasks = 40
	r := newLineRig(t, Options{Window: 4}, tasks+1, 1)
	r.join("f", 1, 0)
	r.settle()
	for n := 1; n < tasks; n++ {
		id, until := r.task(n, "").ID, r.now.Add(time.Minute)
		if ref, warm := r.s.Find(id); warm {
			r.s.FreezeForCancel(r.now, ref, until)
		} else {
			r.s.Pager.FreezeStored(must(r.store.Get(t.Context(), id)), until)
		}
	}
	for n := 1; n < tasks; n++ {
		r.read(r.task(n, "").ID)
		r.drain()
		ref, _ := r.s.Find(r.task(n, "").ID)
		r.s.Cancel(r.now, ref, task.ReasonCancelled)
		r.drain()
	}
	r.advance(time.Second)
	r.write()
	if r.drain(); r.mostCold == 0 || !slices.Equal(r.started["f"], []string{"t00000", "t00040"}) {
		t.Errorf("%v have started", r.started["f"])
	}
}

func TestColdLines_OverlappingAndFailingCalls_KeepTheOrder(t *testing.T) {
	cooled := false
	for seed := range testkit.Scale[uint64](5, 150) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := &coldChaos{coldRig: newLineRig(t, Options{Window: 3}, 0, 0), rng: rand.New(rand.NewPCG(seed, 2)), acknowledged: map[string]bool{}, newIDs: true}
			for range 1200 {
				c.act()
				cooled = cooled || c.s.functions["f"].lineShelf("a", "k") != nil
			}
			c.windDown()
			last := map[ownedKey]string{}
			for _, id := range c.started["f"] {
				r := must(c.store.Get(t.Context(), id))
				if key := (ownedKey{r.Owner, r.Key}); c.acknowledged[id] {
					if id < last[key] {
						t.Fatalf("task %s has started after %s", id, last[key])
					}
					last[key] = id
				}
			}
		})
	}
	if !cooled {
		t.Error("no line was cold")
	}
}
