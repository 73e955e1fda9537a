package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

// Without its synchronous standby, PostgreSQL shows the rows of a write that has failed, and a failover loses them.
func TestEnqueue_FullBalancerFindsAnUnconfirmedTask_JoinsOnlyIfTheStoreConfirmsAWrite(t *testing.T) {
	for _, c := range []struct{ confirms, besideAnother bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		confirms := c.confirms
		synctest.Test(t, func(t *testing.T) {
			s := memory.New()
			first := startBalancer(t, s, Options{})
			small := dispatch.Options{Balance: balance.Options{MaxDurableTasks: 1}}
			full := startBalancerWith(t, s.Share(), Options{}, small)
			if !c.besideAnother {
				full.enqueue(t, "other")
			}
			accepts := func(b *balancer) bool {
				batch := []dispatch.Enqueuing{{Task: durable("job")}}
				if c.besideAnother && b == full { // it takes the last place, so the batch has a write of its own
					batch = []dispatch.Enqueuing{{Task: durable("other")}, batch[0]}
				}
				b.Enqueue(t.Context(), batch)
				return batch[len(batch)-1].Err == nil
			}
			first.store.unsure.Store(true)
			full.store.unsure.Store(!confirms)
			for range 2 {
				if accepts(first) {
					t.Error("the first balancer acknowledges the task")
				}
			}
			if got := accepts(full); got != confirms {
				t.Errorf("the store confirms writes: %v; the repeat is acknowledged: %v", confirms, got)
			}
		})
	}
}

// readsOfOthers are calls that rely on the tasks of another balancer: "queued", which is unique, and "cancelled".
var readsOfOthers = map[string]func(*testing.T, *balancer) error{
	"confirmation":               func(t *testing.T, b *balancer) error { return b.ConfirmReads(t.Context(), b.MarkReads()) },
	"repeat of a cancelled task": func(t *testing.T, b *balancer) error { return b.tryEnqueue(t, durable("cancelled")) },
	"duplicate":                  func(t *testing.T, b *balancer) error { return b.tryEnqueue(t, uniqueTask("other")) },
	"result of a finished task": func(t *testing.T, b *balancer) error {
		return b.c.DeliverResults(t.Context(), []dispatch.LateResult{{Result: dispatch.Result{TaskID: "cancelled"}}})
	},
}

func uniqueTask(id string) task.Task {
	unique := durable(id)
	unique.Durable.Unique = "value"
	return unique
}

// tryEnqueue returns nil if the task is accepted, joined, or dropped as a duplicate.
func (b *balancer) tryEnqueue(t *testing.T, one task.Task) error {
	batch := []dispatch.Enqueuing{{Task: one}}
	b.Enqueue(t.Context(), batch)
	if batch[0].First() != nil {
		return nil
	}
	return batch[0].Err
}

func TestReads_NoLaterWriteOnTheSameServer_AreNotAcknowledged(t *testing.T) {
	for name, call := range readsOfOthers {
		for _, failsOver := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				s := memory.New()
				holder, b := startBalancer(t, s, Options{}), startBalancer(t, s.Share(), Options{})
				holder.enqueue(t, "cancelled")
				_, err := holder.CancelTask(t.Context(), "cancelled")
				if err != nil || holder.tryEnqueue(t, uniqueTask("queued")) != nil {
					t.Fatal("the tasks are not stored")
				}
				b.store.unsure.Store(!failsOver)
				b.store.failsOver.Store(failsOver)
				if call(t, b) == nil {
					t.Errorf("%s: acknowledged; the store has failed over: %v", name, failsOver)
				}
				b.store.unsure.Store(false)
				b.store.failsOver.Store(false)
				time.Sleep(5 * time.Second)
				if err := call(t, b); err != nil {
					t.Errorf("%s: once the store works: %v", name, err)
				}
			})
		}
	}
}

// A bulk action may last so long that other writes have dealt with the failover before it ends.
func TestConfirmReads_FailoverHasEndedSinceTheReads_Refuses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := startBalancer(t, memory.New(), Options{})
		reads := b.MarkReads()
		b.store.failsOver.Store(true)
		b.enqueue(t, "during the failover")
		b.store.failsOver.Store(false)
		b.enqueue(t, "after it")
		if b.ConfirmReads(t.Context(), reads) == nil {
			t.Error("the reads from before the failover are confirmed")
		}
		if err := b.ConfirmReads(t.Context(), b.MarkReads()); err != nil {
			t.Error(err)
		}
	})
}
