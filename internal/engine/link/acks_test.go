package link

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/store/memory"
)

func TestResult_LastWorkerLeavesAfterIt_IsStillAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, nil, "f")
		meet()
		time.Sleep(reportInterval / 10) // so that the report precedes the next periodic acknowledgement
		c := newClient()
		a.submit(t, c, 1, newTask("f"))
		w.answer(w.task(t, 0), "done")
		c.succeeded(t, 1, "done")
		w.Detach(dispatch.ErrLeft)
		time.Sleep(time.Minute)

		b.mu.Lock()
		defer b.mu.Unlock()
		if kept := len(b.owners[a.end.Self()].tasks); kept != 0 {
			t.Errorf("the peer keeps %d results", kept)
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		if open := len(a.peers[b.end.Self()].sessions); open != 0 {
			t.Errorf("%d sessions have outlived their offer", open)
		}
	})
}

// A message of output confirms an Assign, but does not count the tasks that run.
func TestResult_OfferEndsAfterTheFirstOutput_StillCounts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 4, nil, "f")
		meet()
		time.Sleep(reportInterval / 10)
		a.enqueue(t, "t")
		running := w.task(t, 0)
		w.Output([]dispatch.Output{{Token: running.Token, Items: []output.Item{{Position: output.Position{Number: 1}, Kind: output.Data, Body: []byte("x")}}}})
		synctest.Wait()
		w.Drain()
		time.Sleep(time.Second)
		w.answer(running, "done")
		time.Sleep(time.Second)
		wantSucceeded(t, a, "t")
	})
}
