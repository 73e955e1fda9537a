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
	r.limits = map[string]task.FunctionLimits{"g": {KeyOrder: task.StrictOrder}}
	r.s.LimitFunction(r.now, "g", r.limits["g"])
	for n := 50_000; r.s.admission.unshelved() < r.s.opt.MaxWarmTasks; n++ {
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
	const warm, slots = 64, 4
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
			r.join("f", slots, 0)
			for second := range 60 {
				for r.settle(); len(r.running) > 0; r.settle() {
					if r.running[0].Attempt == 1 {
						r.answer(0, new(c.failure))
					} else {
						r.answer(0, nil)
					}
					if err := r.s.admission.checkDurableLimits(r.task(0, ""), nil); err != nil || r.s.Warm() > warm+warm/16+slots {
						t.Fatalf("%d tasks are in memory; another function gets %v", r.s.Warm(), err)
					}
				}
				if c.restarts && second < 4 {
					r.restart()
					r.join("f", slots, 0)
				}
				r.advance(time.Second)
			}
			if r.unfinishedOfF() > 0 {
				t.Errorf("%d tasks are left", r.unfinishedOfF())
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

// Callbacks can't replace the older task of their key while that is in memory.
func TestKeepLatest_DueCallbacksWaitForARunningTask_BecomeColdAgain(t *testing.T) {
	const warm, callbacks = 16, 200
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: warm})
	r.s.LimitFunction(r.now, "f", latest)
	r.join("f", 2, 0)
	r.enqueue(r.task(0, "k"))
	for n := range callbacks {
		tk := r.task(n, "k")
		tk.ID, tk.Durable.RunAt = task.CallbackID(tk.ID, ""), r.now.Add(10*time.Second)
		r.enqueue(tk)
	}
	r.advance(time.Minute)
	if len(r.started["f"]) != 1 || r.mostWarm > warm {
		t.Errorf("%d tasks have started, and %d were in memory", len(r.started["f"]), r.mostWarm)
	}
	r.drain()
	r.advance(olderTaskRecheck)
	r.drain()
	if len(r.started["f"]) != 1+callbacks {
		t.Errorf("%d tasks have started", len(r.started["f"]))
	}
}

func TestKeepLatest_OlderTaskEndsWhileMemoryIsFull_TheNextStartsAtOnce(t *testing.T) {
	waiters := map[string]func(*task.Task){
		"submitted": func(tk *task.Task) { tk.Durable.Submitted = true },
		"callback":  func(tk *task.Task) { tk.ID = task.CallbackID(tk.ID, "") },
	}
	for name, change := range waiters {
		t.Run(name, func(t *testing.T) {
			r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 16})
			r.s.LimitFunction(r.now, "f", latest)
			r.join("f", 2, 0)
			r.enqueue(r.task(0, "k"))
			r.fillWarm()
			next := r.task(1, "k")
			change(next)
			r.enqueue(next)
			if len(r.started["f"]) != 1 {
				t.Fatalf("%v have started beside the older task", r.started["f"])
			}
			r.drain()
			if len(r.started["f"]) != 2 {
				t.Errorf("only %v has started", r.started["f"])
			}
		})
	}
}

func TestCold_DueBacklogHasNoWorker_DelaysNoOtherFunction(t *testing.T) {
	const warm = 16
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: warm})
	for n := range 200 {
		tk := r.task(n, fmt.Sprint(n))
		tk.Owner, tk.Durable.RunAt = fmt.Sprint(n%3), r.now.Add(time.Minute)
		r.enqueue(tk)
	}
	other := r.task(200, "")
	other.Function, other.Durable.RunAt = "g", r.now.Add(time.Minute)
	r.enqueue(other)
	r.join("g", 1, 0)
	r.advance(time.Minute)
	if len(r.started["g"]) != 1 || r.mostWarm > 2*warm {
		t.Errorf("%v have started, and %d tasks were in memory", r.started, r.mostWarm)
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

func TestCold_MemoryIsFull_DueTasksUseAllSlots(t *testing.T) {
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 32})
	for n := range 30 {
		tk := r.task(n, "")
		tk.Durable.RunAt = r.now.Add(time.Minute)
		r.enqueue(tk)
	}
	r.fillWarm()
	r.join("f", 30, 0)
	if r.advance(time.Minute); len(r.running) != 30 {
		t.Errorf("%d tasks run", len(r.running))
	}
}

func TestCold_PagesAreReadIntoAFullMemory_TakeNoHeadroom(t *testing.T) {
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 64})
	for n := range 80 {
		r.enqueue(r.task(n, fmt.Sprint(n%8)))
	}
	r.fillWarm()
	r.restart() // as after an adoption, each shelf is read
	r.settle()
	if err := r.s.admission.checkDurableLimits(r.task(0, ""), nil); err != nil || r.s.Warm() < r.s.opt.MaxWarmTasks+r.s.opt.headroom() {
		t.Errorf("%d tasks are in memory; another function gets %v", r.s.Warm(), err)
	}
}

func TestCold_OneFunctionHasMoreOwnersThanShelves_OthersKeepTheHeadroom(t *testing.T) {
	for _, delay := range []time.Duration{0, time.Hour} {
		r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 64})
		for n := range 400 {
			tk := r.task(n, "")
			tk.Owner, tk.Durable.RunAt = fmt.Sprint(n%24), r.now.Add(delay)
			_, _, _ = r.s.Submit(r.now, tk) // the last ones don't fit
			r.advance(time.Millisecond)
		}
		if err := r.s.admission.checkDurableLimits(r.task(0, ""), nil); err != nil || r.s.Warm() < 64 {
			t.Errorf("%d tasks with a delay of %v are in memory; another function gets %v", r.s.Warm(), delay, err)
		}
	}
}

func TestKeepLatest_RestartWhileTheOverflowWaitsForRoom_RetryStartsInTime(t *testing.T) {
	r := newColdRig(t, Options{Window: 8, MaxWarmTasks: 64})
	r.limits = map[string]task.FunctionLimits{"f": latestOfKey}
	r.reset()
	for n := range 100 {
		r.enqueue(r.task(n, fmt.Sprint(n)))
	}
	r.join("f", 1, 0)
	early := r.task(30, "").ID
	for r.settle(); len(r.running) > 0; r.settle() {
		wait := time.Hour
		if r.running[0].TaskID == early {
			wait = time.Second
		}
		r.answer(0, &task.Failure{Retry: true, RetryAfter: wait})
	}
	r.restart()
	r.join("f", 1, 0)
	if r.advance(2 * time.Second); len(r.running) != 1 || r.running[0].TaskID != early {
		t.Errorf("%d tasks run, and not %s alone", len(r.running), early)
	}
}
