package balance

import (
	"fmt"
	"math/rand/v2"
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
			c := &coldChaos{coldRig: newColdRig(t, Options{Window: 3, MaxWarmTasks: 48}), rng: rand.New(rand.NewPCG(seed, 2)), acknowledged: map[string]bool{}}
			c.limits = map[string]task.FunctionLimits{"f": latest, "g": {OnLimit: task.KeepLatest, KeyMaxRunning: 1}}
			c.newIDs = true
			c.restart()
			var came []time.Time
			for range 1500 {
				before := c.now
				for c.act(); len(came) < len(c.tasks); {
					came = append(came, before)
				}
				overflowed = overflowed || len(c.s.cold.overflows) > 0
			}
			c.windDown()
			for _, ids := range c.started {
				c.wantNoStaleStart(ids, came)
			}
		})
	}
	if !overflowed {
		t.Error("no overflow was used")
	}
}

func (c *coldChaos) wantNoStaleStart(started []string, came []time.Time) {
	newest := map[ownedKey]int{}
	for _, id := range started {
		var n int
		must(fmt.Sscanf(id, "t%d", &n))
		t := c.tasks[n]
		key := ownedKey{t.Owner, t.Key}
		if last := newest[key]; last > n && came[last].After(t.Durable.RunAt) {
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
