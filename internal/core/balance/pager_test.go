package balance

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

func TestCold_SmallBacklog_HasNoIndexEntries(t *testing.T) {
	r := newColdRig(t, Options{Window: 50})
	for n := range 50 {
		r.enqueue(r.task(n, ""))
	}
	if r.mostCold > 0 {
		t.Fatalf("%d tasks within the window are cold", r.mostCold)
	}
	if r.enqueue(r.task(50, "")); r.s.Cold() != 1 {
		t.Errorf("%d tasks are cold, want the one beyond the window", r.s.Cold())
	}
}

// wantOrder fails unless all n tasks have started once, and those of each key in order.
func (r *coldRig) wantOrder(n, keys int) {
	r.t.Helper()
	last := make([]string, keys)
	for _, id := range r.started["f"] {
		var i int
		if _, err := fmt.Sscanf(id, "t%d", &i); err != nil || id <= last[i%keys] {
			r.t.Fatalf("task %s started after %s of the same key", id, last[i%keys])
		}
		last[i%keys] = id
	}
	if got := len(r.started["f"]); got != n {
		r.t.Errorf("%d of %d tasks have started", got, n)
	}
}

func TestCold_AnyNumberOfKeys_MemoryIsBoundedAndEachKeyKeepsItsOrder(t *testing.T) {
	const tasks, most = 300, 64
	for _, keys := range []int{1, 6, 30, 100, tasks} {
		for _, kind := range []string{"queued", "delayed", "restarted", "stored warm"} {
			t.Run(fmt.Sprint(keys, " keys ", kind), func(t *testing.T) {
				o := Options{Window: 8, MaxWarmTasks: most}
				r := newColdRig(t, o)
				if kind == "stored warm" {
					r = newColdRig(t, Options{})
				}
				for n := range tasks {
					tk := r.task(n, fmt.Sprint("k", n%keys))
					if kind == "delayed" {
						tk.Durable.RunAt = r.now.Add(time.Minute)
					}
					r.enqueue(tk)
				}
				if kind == "restarted" || kind == "stored warm" {
					r.opt, r.mostWarm = o, 0
					r.restart()
				}
				if r.advance(2 * time.Minute); r.s.Counts().Queued != tasks {
					t.Fatalf("counts are %+v", r.s.Counts())
				}
				r.join("f", 3, 0)
				r.drain()
				if r.wantOrder(tasks, keys); r.mostWarm > most {
					t.Errorf("up to %d tasks were in memory, want at most %d", r.mostWarm, most)
				}
			})
		}
	}
}

func TestCold_EachTaskHasItsOwnFunction_IsRefusedWhenMemoryIsFull(t *testing.T) {
	r := newColdRig(t, Options{MaxWarmTasks: 20})
	for n := range 22 { // one fits into the headroom
		tk := r.task(n, "")
		tk.Function = fmt.Sprint("f", n)
		_, _, err := r.s.Submit(r.now, tk)
		if _, full := errors.AsType[*QueueFullError](err); full != (n == 21) {
			t.Fatalf("task %d: %v", n, err)
		}
		r.settle()
	}
}

func TestCold_WorkerAcceptsNoneOfTheTasks_DoesNotHaveThemAllRead(t *testing.T) {
	r := newColdRig(t, Options{Window: 4, FitWait: time.Hour})
	for n := range 100 {
		tk := r.task(n, "")
		tk.Payload = make([]byte, 100)
		r.enqueue(tk)
	}
	r.join("f", 1, 50)
	if r.enqueue(r.task(100, "other")); r.mostWarm > 15 || !slices.Equal(r.started["f"], []string{"t00100"}) {
		t.Fatalf("up to %d tasks were in memory, and %v have started", r.mostWarm, r.started["f"])
	}
	r.drain()
	r.join("f", 1, 0)
	if r.drain(); len(r.outcomes) != 101 {
		t.Errorf("%d tasks have ended", len(r.outcomes))
	}
}

func TestCold_TaskThatACallHasNamed_HasItsPositionAndLeavesAgain(t *testing.T) {
	r := newColdRig(t, Options{Window: 4})
	for n := range 100 {
		r.enqueue(r.task(n, ""))
	}
	cold := r.s.Cold()
	r.read("t00060")
	ref, _ := r.s.Find("t00060")
	if x, _ := r.s.Explain(r.now, ref); x.Position < 58 || x.Position > 62 {
		t.Errorf("its position is %d, want about 60", x.Position)
	}
	r.s.Waiter(ref).Receiver = t
	for _, want := range []int{cold - 1, cold} {
		for range 3 {
			r.advance(time.Second)
			r.write()
		}
		if r.s.Cold() != want {
			t.Fatalf("%d tasks are cold, want %d", r.s.Cold(), want)
		}
		if w := r.s.Waiter(ref); w != nil {
			*w = Waiter{}
		}
	}
}

func TestCold_KeepLatestIsSetOverABacklog_OnlyTheNewestRuns(t *testing.T) {
	r := newColdRig(t, Options{Window: 4})
	for n := range 30 {
		r.enqueue(r.task(n, "k"))
	}
	r.s.LimitFunction(r.now, "f", task.FunctionLimits{KeyMaxRunning: 1, OnLimit: task.KeepLatest})
	r.enqueue(r.task(30, "k"))
	r.join("f", 1, 0)
	if r.drain(); !slices.Equal(r.started["f"], []string{"t00030"}) || len(r.outcomes) != 31 {
		t.Errorf("%v have started, and %d have ended", r.started["f"], len(r.outcomes))
	}
}

func TestCold_StoreHasLostTasks_CountsRecover(t *testing.T) {
	r := newColdRig(t, Options{Window: 4})
	r.s.Pager.SetShelves(r.now, []task.ShelfCount{
		{Shelf: task.Shelf{Function: "f", Owner: "o", Priority: 3}, Tasks: 7, Bytes: 700, LastSeq: 9},
		{Shelf: task.Shelf{Function: "f", Owner: "o"}, Tasks: 5, Bytes: 500},
	})
	if c := r.s.Counts(); c.Queued != 7 || c.Scheduled != 5 || r.s.tasks.lastSeq != 9 {
		t.Fatalf("counts are %+v, and the last number is %d", c, r.s.tasks.lastSeq)
	}
	if r.settle(); !r.s.Empty() || len(r.s.functions) > 0 {
		t.Errorf("%+v and %d functions are left", r.s.Counts(), len(r.s.functions))
	}
}
