package link

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	linkpb "reparto/gen/reparto/link/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// TestOffer_TaskArrivesBetweenTwoWorkers_NextWorkerIsFilled: the owner's first task for an
// offer arrives while the offer has no worker, as in a deploy.
func TestOffer_TaskArrivesBetweenTwoWorkers_NextWorkerIsFilled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		old := b.work(t, "old", 5, nil, "f")
		meet()
		n.disturb(func(_, _ string, m *linkpb.Message) fate { return fate{lose: m.Report != nil} })
		old.Detach(dispatch.ErrLeft)
		time.Sleep(2 * reportPause)
		c := newClient()
		a.submit(t, c, 0, newTask("f"))
		time.Sleep(2 * reportPause)
		if got := a.peer(t, "b").Returned; got == 0 {
			t.Fatal("no task was returned, want the first one")
		}
		w := b.work(t, "new", 5, nil, "f")
		n.disturb(nil)
		w.task(t, 0)
		meet()
		for i := range uint64(4) {
			a.submit(t, c, i+1, newTask("f"))
		}
		meet()
		if got := w.count(); got != 5 {
			t.Errorf("the new worker runs %d tasks, want 5", got)
		}
	})
}

// TestOffer_WorkersReplacedUnderFaults_NoSlotStaysFree: once messages pass again, no task
// waits beside a free slot.
func TestOffer_WorkersReplacedUnderFaults_NoSlotStaysFree(t *testing.T) {
	for seed := range cmp.Or(*seeds, testkit.Scale[uint64](20, 200)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { synctest.Test(t, func(t *testing.T) { replaceAtRandom(t, seed) }) })
	}
}

func replaceAtRandom(t *testing.T, seed uint64) {
	const slots = 5
	r, fates := rand.New(rand.NewPCG(seed, 0)), rand.New(rand.NewPCG(seed, 1)) // the network's lock guards fates
	pause := func() { time.Sleep(time.Duration(r.IntN(3)*r.IntN(30)) * time.Millisecond) }
	n := newNetwork()
	a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
	c, w := newClient(), b.work(t, "first", slots, nil, "f")
	meet()
	for round := range uint64(5) {
		n.disturb(func(string, string, *linkpb.Message) fate { return fate{lose: fates.IntN(10) == 0} })
		if r.IntN(2) == 0 {
			a.end.connect(false)
			pause()
			a.end.connect(true)
			pause()
		}
		w.Detach(dispatch.ErrLeft)
		arrival := r.Uint64N(slots)
		for i := range uint64(slots) {
			if pause(); i == arrival {
				w = b.work(t, fmt.Sprint("w", round), slots, nil, "f")
			}
			a.submit(t, c, round*slots+i, newTask("f"))
		}
		n.disturb(nil)
		time.Sleep(2 * pingInterval)
		if got := w.count(); got != slots {
			t.Fatalf("round %d: the worker runs %d tasks, want %d; %+v", round, got, slots, a.Peers())
		}
		for i := range slots {
			w.answer(w.task(t, i), "done")
		}
		for i := range uint64(slots) {
			c.succeeded(t, round*slots+i, "done")
		}
	}
}
