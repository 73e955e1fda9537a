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
	for _, confirms := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s := memory.New()
			first := startBalancer(t, s, Options{})
			full := startBalancerWith(t, s.Share(), Options{}, dispatch.Options{Balance: balance.Options{MaxDurableTasks: 1}})
			full.enqueue(t, "other")
			accepts := func(b *balancer) bool {
				batch := []dispatch.Enqueuing{{Task: durable("job")}}
				b.Enqueue(t.Context(), batch)
				return batch[0].Err == nil
			}
			first.store.unsure.Store(true)
			full.store.unsure.Store(!confirms)
			if accepts(first) || accepts(first) {
				t.Error("the first balancer acknowledges the task")
			}
			if got := accepts(full); got != confirms {
				t.Errorf("the store confirms writes: %v; the repeat is acknowledged: %v", confirms, got)
			}
		})
	}
}
