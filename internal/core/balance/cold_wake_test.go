package balance

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// newLaggingRig has tasks of f that are due, and of which most were skipped.
func newLaggingRig(t *testing.T, o Options, limits task.FunctionLimits) *coldRig {
	o.Window, o.MaxWarmTasks = 1, 16
	r := newColdRig(t, o)
	r.s.LimitFunction(r.now, "f", limits)
	for n := range 200 {
		tk := r.task(n, fmt.Sprint(n))
		tk.Owner, tk.Durable.RunAt = fmt.Sprint(n%4), r.now.Add(time.Minute+time.Duration(n/100)*time.Second)
		r.enqueue(tk)
	}
	if r.advance(time.Minute); !r.s.DueLackRoom() {
		t.Fatal("no task was skipped")
	}
	return r
}

func TestCold_SkippedTasksGetRoomDuringARead_LaterOnesDoNotTakeIt(t *testing.T) {
	r := newLaggingRig(t, Options{}, task.FunctionLimits{})
	r.now = r.now.Add(time.Second)
	r.s.Tick(r.now)
	ref, _ := r.s.Find(r.task(0, "").ID)
	r.s.Cancel(r.now, ref, task.ReasonCancelled)
	r.write()
	if r.read(); r.s.Knows(r.task(100, "").ID) {
		t.Error("a task has overtaken the skipped ones")
	}
}

func TestKeepLatest_RetriesWaitForSkippedTasks_MemoryBoundsThem(t *testing.T) {
	const most = 100 << 10
	r := newLaggingRig(t, Options{MaxMemory: most}, task.FunctionLimits{OnLimit: task.KeepLatest, KeyMaxRunning: 1})
	r.join("f", 8, 0)
	for range 300 {
		for len(r.running) > 0 {
			r.answer(0, &task.Failure{Retry: true})
		}
		r.advance(time.Second)
	}
	if used := r.s.Memory().total(); used < most || used > most+most/8 || !r.s.DueLackRoom() {
		t.Errorf("%d bytes are used; a stall is reported: %t", used, r.s.DueLackRoom())
	}
}
