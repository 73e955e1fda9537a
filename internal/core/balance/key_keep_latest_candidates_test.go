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

var latest = task.FunctionLimits{OnLimit: task.KeepLatest}

func relayed(t *task.Task) { enqueued(t); t.Durable.Submitted = true }

func urgent(t *task.Task) { t.Priority = task.Urgent }

func TestReplacing_NewerTaskIsLessSureToRun_OlderOneStays(t *testing.T) {
	for name, l := range map[string]task.FunctionLimits{"keep-latest": latest, "debounce": debounced(time.Second)} {
		for kind, newer := range map[string]func(*task.Task){
			"submitted": relayed,
			"expires earlier": func(t *task.Task) {
				enqueued(t)
				t.Deadline, t.Durable.TTL = start.Add(time.Minute), time.Minute
			},
			"has spent most of its time in an outbox": func(t *task.Task) {
				enqueued(t)
				t.Deadline = start.Add(time.Minute)
			},
		} {
			t.Run(name+"/"+kind, func(t *testing.T) {
				r := newRig(t, Options{}, l)
				r.submit("a", 1, enqueued)
				r.submit("a", 1, newer)
				r.write()
				r.pass(2 * time.Second)
				r.cancel("a/2")
				r.join("w", 9)
				r.finishAll()
				r.wantAttempts("a/1")
			})
		}
	}
}

func TestKeepLatest_SubmittedTask_WaitsForTheEndOfAnEnqueuedOne(t *testing.T) {
	r := newRig(t, Options{}, latest)
	r.submit("a", 1, enqueued)
	r.write()
	r.submit("a", 1, urgent)
	r.join("w", 9)
	r.answer(0, &task.Failure{Retry: true})
	r.pass(time.Minute)
	r.wantAttempts("a/1 a/1")
	r.answer(0, nil)
	r.wantAttempts("a/1 a/1 a/2")
}

func TestKeepLatest_OlderTaskRunsBesideTheNewer_GetsNoFurtherAttempt(t *testing.T) {
	r := newRig(t, Options{}, latest)
	r.join("w", 9)
	r.submit("a", 1, enqueued)
	r.write()
	r.submit("a", 1, enqueued)
	r.write()
	r.answer(1, nil)
	stored := r.s.Record(r.ref("a/1"))
	r.answer(0, &task.Failure{Retry: true})
	r.wantSuperseded("a/1")

	restarted := newRig(t, Options{}, latest)
	restarted.s.Restore(r.now, stored, r.now)
	restarted.join("other", 9)
	restarted.pass(time.Minute)
	restarted.wantSuperseded("a/1")
}

func TestKeepLatest_OlderTaskWaitsForADependency_IsReplaced(t *testing.T) {
	r := newRig(t, Options{}, latest)
	r.join("w", 9)
	r.submit("a", 1, enqueued, func(t *task.Task) { t.SetAfter(task.After{IDs: []string{"x"}, Count: 1, Open: 1}) })
	r.write()
	r.submit("a", 1, enqueued)
	r.write()
	r.wantAttempts("a/2")
	r.wantSuperseded("a/1")
}

func TestKeepLatest_DelayEndsDuringAWaitForADependency_TaskIsReplacedFromThenOn(t *testing.T) {
	for _, before := range []task.FunctionLimits{latest, {}} {
		r := newRig(t, Options{}, before)
		r.join("w", 9)
		r.submit("a", 1, r.delayed(time.Second), func(t *task.Task) { t.SetAfter(task.After{IDs: []string{"x"}, Count: 1, Open: 1}) })
		r.write()
		r.limit(latest)
		r.pass(2 * time.Second)
		r.submit("a", 1, enqueued)
		r.write()
		r.wantAttempts("a/2")
		r.wantSuperseded("a/1")
	}
}

func TestKeepLatest_CancellationOfAHeldTaskNeverComes_NewerOneReplacesIt(t *testing.T) {
	r := newColdRig(t, Options{Window: 1})
	r.s.LimitFunction(r.now, "f", latest)
	for n, key := range []string{"a", "b", "c"} {
		r.enqueue(r.task(n, key))
	}
	ref, _ := r.s.Find("t00000")
	r.s.FreezeForCancel(r.now, ref, r.now.Add(time.Minute))
	r.settle()
	if r.enqueue(r.task(3, "a")); r.outcomes["t00000"] != task.Cancelled {
		t.Errorf("the outcomes are %v", r.outcomes)
	}
}

func TestDebounce_FixedDeadline_DoesNotMove(t *testing.T) {
	r := newRig(t, Options{}, debounced(time.Minute))
	r.join("w", 9)
	r.submit("a", 1, relayed, r.within(time.Second))
	r.submit("b", 1, enqueued, r.within(time.Second), func(t *task.Task) { t.Durable.FixedDeadline = true })
	r.write()
	r.pass(time.Hour)
	r.wantAttempts("")
	if r.outcomes["a/1"].State != task.Expired || r.outcomes["b/2"].State != task.Expired {
		t.Errorf("outcomes are %v", r.outcomes)
	}
}

// TestKeepLatest_ColdBacklogWithFaults_NoTaskStartsAfterANewerOne judges by the order of the calls. A
// delayed task may start after those that came before it was due.
func TestKeepLatest_ColdBacklogWithFaults_NoTaskStartsAfterANewerOne(t *testing.T) {
	overflowed := false
	for seed := range testkit.Scale[uint64](10, 300) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			c := newKeyChaos(t, seed, latest)
			for range 1500 {
				c.actAndNote()
				overflowed = overflowed || len(c.s.Pager.overflows) > 0
			}
			c.windDown()
			c.wantNoStaleStart()
		})
	}
	if !overflowed {
		t.Error("no overflow was used")
	}
}

// keyChaos is a coldChaos whose functions keep an order: f by the given limits, and g by keep-latest.
type keyChaos struct {
	*coldChaos
	came []time.Time // for each task
}

func newKeyChaos(t *testing.T, seed uint64, limits task.FunctionLimits) *keyChaos {
	c := &coldChaos{coldRig: newColdRig(t, Options{Window: 3, MaxWarmTasks: 48}), rng: rand.New(rand.NewPCG(seed, 2)), acknowledged: map[string]bool{}}
	c.limits = map[string]task.FunctionLimits{"f": limits, "g": {OnLimit: task.KeepLatest, KeyMaxRunning: 1}}
	c.newIDs = true
	c.restart()
	return &keyChaos{coldChaos: c}
}

func (c *keyChaos) actAndNote() {
	before := c.now
	for c.act(); len(c.came) < len(c.tasks); {
		c.came = append(c.came, before)
	}
}

func (c *keyChaos) wantNoStaleStart() {
	newest := map[functionKey]int{}
	for _, id := range slices.Concat(c.started["f"], c.started["g"]) {
		var n int
		must(fmt.Sscanf(id, "t%d", &n))
		t := c.tasks[n]
		key := functionKeyOf(t)
		if last := newest[key]; last > n && c.came[last].After(t.Durable.RunAt) {
			c.t.Errorf("task %s started after the newer %s", id, c.tasks[last].ID)
		}
		newest[key] = max(newest[key], n)
	}
}

func TestDebounce_ConstantTraffic_RunsAfterTheLongestWait(t *testing.T) {
	r := newRig(t, Options{}, task.FunctionLimits{KeyDebounce: time.Second, KeyDebounceMax: 3 * time.Second})
	r.join("w", 9)
	for range 20 {
		r.submit("a", 1, enqueued)
		r.finishAll()
		r.pass(250 * time.Millisecond)
	}
	if starts := r.starts("a"); len(starts) != 1 || starts[0].Sub(start) != 3*time.Second {
		t.Errorf("runs at %v after %v", starts, start)
	}
}

// Two balancers have numbered the tasks before their node journals were merged.
func TestKeepLatest_NewerTaskOfAMergedJournalHasTheLowerNumber_IsNotReplaced(t *testing.T) {
	for _, merged := range []bool{true, false} {
		r := newRig(t, Options{}, latest)
		older, newer := stored("older", start.Add(-time.Minute)), stored("newer", start.Add(-time.Second))
		older.Seq, newer.Seq = 9, 2
		older.Journal.Merged, newer.Journal.Merged = merged, merged
		adoption := r.s.Adopt(r.now)
		adoption.Add(r.now, []task.Record{newer, older})
		adoption.End()
		r.settle()

		r.join("w", 1)

		ref, held := r.s.Find("newer")
		if stays := held && !r.s.Record(ref).State.Terminal(); stays != merged {
			t.Errorf("in a merged journal: %v; the newer task stays: %v", merged, stays)
		}
	}
}
