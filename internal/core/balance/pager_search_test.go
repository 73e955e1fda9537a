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

const tenants, tasksOfTenant, warmOfTenants = 100, 6, 64

var oneAnHour = task.FunctionLimits{KeyRate: task.Rate{Count: 1, Per: time.Hour}}

// arrivals return the number of the task that comes at a position. Its tenant is that number modulo tenants.
var arrivals = map[string]func(position int) int{
	"in turns":  func(position int) int { return position },
	"in blocks": func(position int) int { return position%tasksOfTenant*tenants + position/tasksOfTenant },
}

// newTenantRig returns a rig in which most tasks of f are in the overflow.
func newTenantRig(t *testing.T, limits task.FunctionLimits, arrival func(int) int) *coldRig {
	r := newColdRig(t, Options{MaxWarmTasks: warmOfTenants})
	r.limits = map[string]task.FunctionLimits{"f": limits}
	r.reset()
	for position := range tenants * tasksOfTenant {
		n := arrival(position)
		r.enqueue(r.task(n, fmt.Sprint(n%tenants)))
	}
	return r
}

func TestOverflow_KeysInMemoryAreAtTheirRates_EachKeyGetsItsRate(t *testing.T) {
	for name, arrival := range arrivals {
		t.Run(name, func(t *testing.T) {
			r := newTenantRig(t, oneAnHour, arrival)
			r.join("f", 3, 0)
			for hour := 1; hour <= tasksOfTenant; hour++ {
				r.drain()
				r.wantOrder(hour*tenants, tenants)
				r.advance(time.Hour)
			}
			if r.mostWarm > warmOfTenants || r.records > 20*tenants*tasksOfTenant {
				t.Errorf("%d tasks were in memory at once, and %d were read", r.mostWarm, r.records)
			}
		})
	}
}

func TestOverflow_KeysInMemoryAreAtTheirLimits_NewKeyStarts(t *testing.T) {
	for name, limits := range map[string]task.FunctionLimits{"rate": oneAnHour, "running": {KeyMaxRunning: 1}} {
		for _, comes := range []string{"before the worker", "before a restart", "last", "delayed"} {
			t.Run(name+"/"+comes, func(t *testing.T) {
				r := newTenantRig(t, limits, arrivals["in turns"])
				newcomer := r.task(9999, "newcomer")
				switch comes {
				case "last":
					r.join("f", 2*tenants, 0)
					r.settle()
					r.s.admission.allowSurplus() // so many running tasks would leave no headroom
				case "delayed":
					newcomer.Durable.RunAt = r.now.Add(time.Second / 2)
				}
				r.enqueue(newcomer)
				if comes == "before a restart" {
					r.restart()
				}
				if r.workers["f"] == nil {
					r.join("f", 2*tenants, 0)
				}
				r.advance(time.Second)
				if !slices.Contains(r.started["f"], newcomer.ID) || len(r.running) != tenants+1 {
					t.Errorf("%d tasks run, want the new one and one of each other key", len(r.running))
				}
			})
		}
	}
}

func TestOverflow_UrgentTaskWhileAllSlotsAreBusy_DoesNotWaitForTheBacklog(t *testing.T) {
	r := newTenantRig(t, task.FunctionLimits{}, arrivals["in turns"])
	urgent := r.task(9999, "7")
	urgent.Priority = task.Urgent
	r.enqueue(urgent)
	r.join("f", 1, 0)
	r.drain()
	if got := slices.Index(r.started["f"], urgent.ID); got != 7 {
		t.Errorf("it has started after %d tasks, want the first turn of its key", got)
	}
}

func TestOverflow_BacklogOfAHigherPriority_GetsTheMemoryFirst(t *testing.T) {
	r := newTenantRig(t, task.FunctionLimits{}, arrivals["in turns"])
	var last *task.Task
	for n := range tenants {
		last = r.task(9000+n, fmt.Sprint(n))
		last.Priority = task.Urgent
		r.enqueue(last)
	}
	r.join("f", 1, 0)
	r.drain()
	if got := slices.Index(r.started["f"], last.ID); got > 2*tenants {
		t.Errorf("the last of %d urgent tasks has started after %d others", tenants, got)
	}
}

func TestOverflow_SlotsAreBusy_NoKeyWaitsForTheLaterTasksOfOthers(t *testing.T) {
	const keys, block = 4, 10
	r := newColdRig(t, Options{MaxWarmTasks: 12})
	r.join("f", 1, 0)
	r.join("g", 6, 0)
	for n := range 6 {
		long := r.task(9000+n, "")
		long.Function = "g"
		r.enqueue(long)
	}
	r.running = nil // they keep half of the memory
	keyOf := map[string]string{}
	for n := range 200 {
		tk := r.task(n, fmt.Sprint(n/block%keys))
		keyOf[tk.ID] = tk.Key
		r.s.admission.allowSurplus()
		r.enqueue(tk)
		if n%3 == 0 {
			r.answer(0, nil)
		}
	}
	r.drain()
	for turn, id := range r.started["f"] {
		overtaken := 0
		for _, other := range slices.Backward(r.started["f"][:turn]) {
			if keyOf[other] == keyOf[id] {
				break
			}
			overtaken += btoi(other > id)
		}
		if overtaken > block {
			t.Errorf("%d later tasks have started while the key of %s had no turn", overtaken, id)
		}
	}
}

func TestOverflow_TaskIsExplained_NamesTheOverflowAndTheLimitOfItsKey(t *testing.T) {
	r := newTenantRig(t, oneAnHour, arrivals["in turns"])
	r.join("f", 3, 0)
	r.drain()
	id := r.task(tenants*tasksOfTenant-1, "").ID
	r.read(id)
	ref, _ := r.s.Find(id)
	x, _ := r.s.Explain(r.now, ref)
	if !x.Overflow || !x.KeyUse.Limited() {
		t.Errorf("the explanation is %+v", x)
	}
}

func TestOverflow_RatesOfKeysFillTheMemory_SearchStops(t *testing.T) {
	const memory = 128 << 10
	r := newColdRig(t, Options{MaxWarmTasks: warmOfTenants, MaxMemory: memory})
	r.s.LimitFunction(r.now, "f", oneAnHour)
	for n := range 1000 {
		r.enqueue(r.task(n, fmt.Sprint(n/2)))
	}
	r.join("f", 3, 0)
	r.drain()
	if used := r.s.memoryUsed(); used < threeQuarters(memory) || used > memory+memory/16 {
		t.Errorf("%d of %d bytes are used", used, memory)
	}
}

func TestOverflow_OverlappingAndFailingCalls_NoKeyWaitsBesideAFreeSlot(t *testing.T) {
	for seed := range testkit.Scale[uint64](5, 200) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newColdRig(t, Options{Window: 3, MaxWarmTasks: 32})
			r.limits = map[string]task.FunctionLimits{"f": {KeyRate: task.Rate{Count: 1, Per: 10 * time.Second}}}
			r.reset()
			c := &coldChaos{coldRig: r, rng: rand.New(rand.NewPCG(seed, 3)), acknowledged: map[string]bool{}}
			c.change = func(tk *task.Task) { tk.Function, tk.Owner = "f", "a" }
			for range 4 {
				for range 500 {
					c.act()
				}
				c.endFaults()
				c.drain()
				c.wantOnlyLimitedQueued()
			}
		})
	}
}

func (r *coldRig) wantOnlyLimitedQueued() {
	q := &r.s.functions["f"].queue
	stored, _, _ := r.store.List(r.t.Context(), task.Query{Limit: 10_000})
	for _, tk := range stored {
		k := q.findKey(tk.Owner, tk.Key)
		limited := k != nil && q.keyClosed(k)
		if tk.State == task.Queued && !limited {
			r.t.Fatalf("task %s waits, and its key %q is under its limits", tk.ID, tk.Key)
		}
	}
}
