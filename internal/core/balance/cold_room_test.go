package balance

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
)

var latestOfKey = task.FunctionLimits{OnLimit: task.KeepLatest, KeyMaxRunning: 1}

// fillWarm fills the memory with tasks of g that stay there.
func (r *coldRig) fillWarm() {
	r.s.LimitFunction(r.now, "g", task.FunctionLimits{KeyOrder: task.StrictOrder})
	for n := 50_000; r.s.occupied() < r.s.opt.MaxWarmTasks; n++ {
		tk := r.task(n, fmt.Sprint(n))
		tk.Function = "g"
		r.enqueue(tk)
	}
}

func (r *coldRig) lowerMaxWarm(n int) {
	o := r.s.opt
	o.MaxWarmTasks = n
	r.s.SetLimits(o)
}

func (r *coldRig) unfinishedOfF() int { return r.s.functions["f"].tasks }

func TestCold_EachTaskOfABacklogFailsOnce_MemoryIsBoundedAndAllEnd(t *testing.T) {
	const warm = 64
	for name, c := range map[string]struct {
		limits   task.FunctionLimits
		failure  task.Failure
		restarts bool
	}{
		"plain":       {failure: task.Failure{Retry: true, RetryAfter: time.Second}},
		"keep-latest": {limits: latestOfKey, failure: task.Failure{Retry: true, RetryAfter: 5 * time.Second}},
		"restarted":   {limits: latestOfKey, failure: task.Failure{Retry: true, RetryAfter: 5 * time.Second}, restarts: true},
		"snoozed":     {limits: latestOfKey, failure: task.Failure{Reason: task.ReasonCancelled, Retry: true, RetryAfter: 5 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newColdRig(t, Options{Window: 8, MaxWarmTasks: warm})
			r.limits = map[string]task.FunctionLimits{"f": c.limits}
			r.reset()
			for n := range 5 * warm {
				r.enqueue(r.task(n, fmt.Sprint(n)))
			}
			r.join("f", 4, 0)
			stalled := false
			for second := range 60 {
				for r.settle(); len(r.running) > 0; r.settle() {
					if r.running[0].Attempt == 1 {
						r.answer(0, new(c.failure))
					} else {
						r.answer(0, nil)
					}
					if err := r.s.checkDurableLimits(r.task(0, ""), nil); err != nil || r.s.Warm() > warm+warm/16 {
						t.Fatalf("%d tasks are in memory; another function gets %v", r.s.Warm(), err)
					}
				}
				if stalled = stalled || r.s.DueLackRoom(); c.restarts && second < 4 {
					r.restart()
					r.join("f", 4, 0)
				}
				r.advance(time.Second)
			}
			if r.unfinishedOfF() > 0 || r.s.DueLackRoom() || stalled != r.s.functions["f"].keepsLatest() {
				t.Errorf("%d tasks are left; a stall was reported: %t, and still is: %t", r.unfinishedOfF(), stalled, r.s.DueLackRoom())
			}
		})
	}
}

func TestCold_LinesEndWhileMemoryIsFull_TheirTasksEnd(t *testing.T) {
	for _, after := range []task.FunctionLimits{{}, latestOfKey} {
		r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 32})
		r.s.LimitFunction(r.now, "f", task.FunctionLimits{KeyOrder: task.StrictOrder})
		for n := range 120 {
			r.enqueue(r.task(n, fmt.Sprint(n%4)))
		}
		r.fillWarm()
		r.lowerMaxWarm(8)
		r.s.LimitFunction(r.now, "f", after)
		r.join("f", 4, 0)
		for range 5 {
			r.advance(time.Second)
			r.drain()
		}
		if r.unfinishedOfF() > 0 {
			t.Errorf("%d tasks are left under %+v", r.unfinishedOfF(), after)
		}
	}
}

// Callbacks can't replace the older task of their key, so they wait in memory until its retry.
func TestKeepLatest_DueTasksWaitForARival_OnlyMemoryBoundsThem(t *testing.T) {
	const most = 100 << 10
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 16, MaxMemory: most})
	r.s.LimitFunction(r.now, "f", latestOfKey)
	r.join("f", 1, 0)
	r.enqueue(r.task(0, "k"))
	r.answer(0, &task.Failure{Retry: true, RetryAfter: time.Minute})
	for n := range 200 {
		tk := r.task(n, "k")
		tk.ID, tk.Durable.RunAt = task.CallbackID(tk.ID, ""), r.now.Add(10*time.Second)
		r.enqueue(tk)
	}
	r.advance(20 * time.Second)
	if used := r.s.Memory().total(); used < most || used > most+most/8 || !r.s.DueLackRoom() {
		t.Errorf("%d bytes are used; a stall is reported: %t", used, r.s.DueLackRoom())
	}
	for range 60 {
		r.advance(time.Second)
		r.drain()
	}
	if r.unfinishedOfF() > 0 {
		t.Errorf("%d tasks are left", r.unfinishedOfF())
	}
}

func TestKeepLatest_WatchedTasksBecomeDueBehindAnOverflow_AllEnd(t *testing.T) {
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 32})
	r.s.LimitFunction(r.now, "f", latestOfKey)
	for n := range 60 {
		tk := r.task(n, fmt.Sprint(n))
		if n >= 58 {
			tk.Durable.RunAt = r.now.Add(time.Minute)
		}
		r.enqueue(tk)
	}
	r.fillWarm()
	r.lowerMaxWarm(4)
	r.join("f", 1, 0)
	r.settle()
	r.now = r.now.Add(time.Minute)
	r.s.Tick(r.now)
	r.read()
	for _, n := range []int{58, 59} {
		ref, _ := r.s.Find(r.task(n, "").ID)
		r.s.Waiter(ref).Receiver = t
	}
	if r.drain(); r.unfinishedOfF() > 0 {
		t.Errorf("%d tasks are left", r.unfinishedOfF())
	}
}
