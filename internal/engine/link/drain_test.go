package link

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func TestDrain_OfPeer_FinishesItsTasksAndGetsNoMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 10, takes(10*time.Second, "there"), "f")
		meet()
		c := newClient()
		a.submit(t, c, 1, newTask("f"))
		w.task(t, 0)
		drained := make(chan error, 1)
		go func() { drained <- b.Drain(context.Background()) }()
		time.Sleep(2 * reportInterval)
		if p := a.peer(t, "b"); !p.Draining || p.Free["f"] != 0 {
			t.Errorf("b is listed as %+v, want draining, without free slots", p)
		}
		a.submit(t, c, 2, newTask("f"))
		c.succeeded(t, 1, "there")
		if err := <-drained; err != nil {
			t.Error(err)
		}
		b.close()
		a.work(t, "here", 1, takes(time.Millisecond, "here"), "f")
		c.succeeded(t, 2, "here")
	})
}

// TestDrain_OfOwner_WaitsForPeers: also if the connection breaks meanwhile.
func TestDrain_OfOwner_WaitsForPeers(t *testing.T) {
	for _, cut := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n := newNetwork()
			a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
			w := b.work(t, "w", 10, takes(10*time.Second, "there"), "f")
			meet()
			c := newClient()
			a.submit(t, c, 1, newTask("f"))
			w.task(t, 0)
			if cut {
				time.AfterFunc(time.Second, func() { a.end.connect(false) })
				time.AfterFunc(2*time.Second, func() { a.end.connect(true) })
			}
			began := time.Now()
			if err := a.Drain(t.Context()); err != nil {
				t.Error(err)
			}
			if took := time.Since(began); took < 9*time.Second || took > 11*time.Second {
				t.Errorf("the drain took %v, want as long as the task", took)
			}
			c.succeeded(t, 1, "there")
		})
	}
}

// TestStop_OfPeer_ReturnsTasksAtOnce: it stops before its tasks have ended.
func TestStop_OfPeer_ReturnsTasksAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{Balance: oneLoss}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 10, nil, "f")
		meet()
		c := newClient()
		a.submit(t, c, 1, newTask("f"))
		w.task(t, 0)
		a.work(t, "here", 1, takes(time.Millisecond, "here"), "f")
		began := time.Now()
		b.close()
		c.succeeded(t, 1, "here")
		if took := time.Since(began); took > reportInterval {
			t.Errorf("the task ran after %v, want at once", took)
		}
	})
}

// TestStop_OfOwner_CancelsTasksAtPeer: their clients are gone too.
func TestStop_OfOwner_CancelsTasksAtPeer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, nil, "f")
		meet()
		a.submit(t, newClient(), 1, newTask("f"))
		w.task(t, 0)
		a.close()
		time.Sleep(100 * time.Millisecond)
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.cancels) != 1 {
			t.Errorf("the worker got %d cancellations, want 1", len(w.cancels))
		}
	})
}

func TestPeers_AfterTasks_CountsBothWays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "w", 3, takes(time.Millisecond, "done"), "f", "g")
		meet()
		c := newClient()
		for i := range 5 {
			a.submit(t, c, uint64(i), newTask("f"))
		}
		for i := range 5 {
			c.succeeded(t, uint64(i), "done")
		}
		time.Sleep(reportInterval)
		p, q := a.peer(t, "b"), b.peer(t, "a")
		if !p.Connected || p.Free["f"] != 3 || p.Free["g"] != 3 || p.HandedOver-p.Returned != 5 || p.LastHeard > reportInterval {
			t.Errorf("a lists b as %+v, want connected, 3 free slots of f and g, 5 tasks handed over", p)
		}
		if p.RoundTrip < 2*travel || p.RoundTrip > 100*travel {
			t.Errorf("the round trip is %v, want about %v", p.RoundTrip, 2*travel)
		}
		if !q.Connected || q.Taken != 5 || q.Refused != p.Returned || q.HandedOver != 0 {
			t.Errorf("b lists a as %+v, want 5 tasks taken", q)
		}
	})
}

// TestStop_OfOwner_AdopterGetsResult: the owner stops in good order, but earlier than its
// task at the peer ends.
func TestStop_OfOwner_AdopterGetsResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, shared := newNetwork(), memory.New()
		a, heir := startMember(t, n, "a", shared), startMember(t, n, "c", shared.Share())
		b := start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, takes(20*time.Second, "done"), "f")
		meet()
		a.enqueue(t, "t")
		w.task(t, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := a.Drain(ctx); err == nil {
			t.Error("the drain did not wait for the task")
		}
		a.close()
		if err := shared.Release(t.Context()); err != nil {
			t.Error(err)
		}
		wantSucceeded(t, heir, "t")
		if w.count() != 1 {
			t.Errorf("the task ran %d times, want once", w.count())
		}
	})
}

// TestRun_TransportFails_ReturnsItsError: and everything else has ended.
func TestRun_TransportFails_ReturnsItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		b.work(t, "w", 1, nil, "f")
		meet()
		a.end.fail()
		a.running.Wait()
		if !errors.Is(a.err, errUnusable) {
			t.Errorf("Run returned %v, want %v", a.err, errUnusable)
		}
	})
}
