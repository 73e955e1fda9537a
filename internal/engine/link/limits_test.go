package link

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestTasks_KeyHasALimit_KeepItAtThePeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		a.SetFileLimits(map[string]task.FunctionLimits{"f": {KeyMaxRunning: 2}})
		var withKey atomic.Int64
		n.watch(func(_, _ string, m *linkpb.Message) {
			for _, sent := range m.GetAssign().GetTasks() {
				withKey.Add(int64(btoi(sent.Key == "acme")))
			}
		})
		w := b.work(t, "w", 9, takes(time.Second, "done"), "f")
		meet()
		c := newClient()
		for i := range uint64(6) {
			tk := newTask("f")
			tk.Key = "acme"
			a.submit(t, c, i, tk)
		}
		if time.Sleep(time.Second / 2); w.count() != 2 || withKey.Load() != 2 {
			t.Errorf("%d tasks run, and %d were sent with their key; want 2", w.count(), withKey.Load())
		}
		for i := range uint64(6) {
			c.succeeded(t, i, "done")
		}
	})
}

func TestTasks_HandlerAtThePeerOutlastsTheDeadline_KeepsItsPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		a.SetFileLimits(map[string]task.FunctionLimits{"f": {MaxRunning: 1}})
		w := b.work(t, "w", 9, nil, "f")
		meet()
		c, brief := newClient(), newTask("f")
		brief.Deadline = time.Now().Add(time.Second)
		a.submit(t, c, 1, brief)
		a.submit(t, c, 2, newTask("f"))
		time.Sleep(5 * time.Second)
		if o := c.outcome(t, 1); o.State != task.Expired || w.count() != 1 {
			t.Errorf("the first task is %v, and %d handlers run", o.State, w.count())
		}
		w.answer(w.task(t, 0), "late")
		w.answer(w.task(t, 1), "done")
		c.succeeded(t, 2, "done")
	})
}
