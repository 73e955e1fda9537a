package cluster

import (
	"testing"
	"testing/synctest"

	"reparto/internal/core/balance"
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
