package balance

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// newLaggingRig has tasks of f that are due, and of which most were skipped.
func newLaggingRig(t *testing.T) *coldRig {
	r := newColdRig(t, Options{Window: 1, MaxWarmTasks: 16})
	for n := range 200 {
		tk := r.task(n, fmt.Sprint(n))
		tk.Owner, tk.Durable.RunAt = fmt.Sprint(n%4), r.now.Add(time.Minute+time.Duration(n/100)*time.Second)
		r.enqueue(tk)
	}
	if r.advance(time.Minute); !r.lacksRoom() {
		t.Fatal("no task was skipped")
	}
	return r
}

func TestCold_SkippedTasksGetRoomDuringARead_LaterOnesDoNotTakeIt(t *testing.T) {
	r := newLaggingRig(t)
	r.now = r.now.Add(time.Second)
	r.s.Tick(r.now)
	ref, _ := r.s.Find(r.task(0, "").ID)
	r.s.Cancel(r.now, ref, task.ReasonCancelled)
	r.write()
	if r.read(); r.s.Knows(r.task(100, "").ID) {
		t.Error("a task has overtaken the skipped ones")
	}
}
