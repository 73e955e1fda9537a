package cluster

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// withListedTasks runs a test with two balancers, and with the records of 100 tasks that the first balancer holds.
func withListedTasks(t *testing.T, test func(t *testing.T, holder, other *balancer, listed []task.Record)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		s := memory.New()
		holder, other := startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{})
		time.Sleep(3 * time.Second) // until each balancer has seen the other's heartbeat
		test(t, holder, other, holder.enqueueListed(t, "t", 100))
	})
}

func (b *balancer) enqueueListed(t *testing.T, prefix string, n int) []task.Record {
	t.Helper()
	var ids []string
	for i := range n {
		ids = append(ids, fmt.Sprint(prefix, i))
	}
	b.enqueue(t, ids...)
	listed, err := b.store.GetMany(t.Context(), ids)
	if err != nil {
		t.Fatal(err)
	}
	return listed
}

func TestCancelElsewhere_TasksOfBoth_OneMessageCancelsThoseOfTheOther(t *testing.T) {
	withListedTasks(t, func(t *testing.T, holder, other *balancer, listed []task.Record) {
		w := holder.attach(t, "w")
		w.answer(<-w.assigned, "done")
		synctest.Wait()
		listed = append(listed, other.enqueueListed(t, "own", 1)...)
		before := other.store.sent.Load()

		cancelled, left, err := other.c.CancelElsewhere(t.Context(), listed)

		if cancelled != 99 || len(left) != 1 || left[0].ID != "own0" || err != nil {
			t.Fatalf("%d are cancelled, and %d left: %v", cancelled, len(left), err)
		}
		if sent, info := other.store.sent.Load()-before, holder.Info(); sent != 1 || info.Queued+info.Running > 0 {
			t.Errorf("after %d messages the holder has %+v", sent, info.Counts)
		}
	})
}

func TestCancelElsewhere_TaskHasMovedSinceTheListing_IsLeft(t *testing.T) {
	withListedTasks(t, func(t *testing.T, holder, other *balancer, listed []task.Record) {
		moved := startBalancer(t, holder.store.Share(), Options{}).enqueueListed(t, "moved", 1)[0]
		moved.Journal = listed[0].Journal
		cancelled, left, err := other.c.CancelElsewhere(t.Context(), append(listed, moved))
		if cancelled != 100 || len(left) != 1 || left[0].ID != moved.ID || err != nil {
			t.Errorf("%d are cancelled, and %d left: %v", cancelled, len(left), err)
		}
	})
}

func TestCancelElsewhere_HolderHangs_FailsAndTheAdopterCancels(t *testing.T) {
	withListedTasks(t, func(t *testing.T, holder, other *balancer, listed []task.Record) {
		holder.hang()
		_, _, err := other.c.CancelElsewhere(t.Context(), listed)
		if _, is := errors.AsType[*dispatch.HolderError](err); !is {
			t.Fatalf("got %v, want the error of a holder", err)
		}
		time.Sleep(2 * DefaultLease)
		if r := other.record(t, "t0"); r.State != task.Cancelled {
			t.Errorf("the task is %v", r.State)
		}
	})
}
