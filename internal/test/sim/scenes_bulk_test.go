package sim

import (
	"fmt"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

func TestCancelAll_TakesLongerThanAHold_NoSelectedTaskStarts(t *testing.T) {
	testkit.Slow(t)
	play(t, func(s *scene) {
		const tasks = 12_000
		s.options.Cluster.Lease, s.options.Dispatch.StoreLimit = 10*time.Minute, time.Minute
		s.options.Dispatch.Balance.MaxWarmTasks = tasks / 2
		b := s.balancer(0)
		s.check(admin.New(b.Client).SetFunctionLimits(s.Context(), "f", admin.FunctionLimits{KeyOrder: admin.StrictOrder}))
		// Listings begin at the highest ID. So the first page has the head of the line, and the last page its successor.
		line := make([]client.DurableTask, tasks)
		for i := range line {
			line[i] = client.DurableTask{ID: fmt.Sprintf("a%05d", i), Function: "f", Key: "k", Payload: []byte("0s")}
		}
		line[0].ID, line[0].Delay = "head", time.Hour
		s.enqueueAll(b, line)
		s.worker(b, "w", "f")
		b.store.lag.Store(int64(400 * time.Millisecond))

		began := time.Now()
		done, err := b.CancelTasks(s.Context(), client.Filter{Function: "f"}, client.BulkOptions{})

		s.check(err)
		b.store.lag.Store(0)
		if took := time.Since(began); took < dispatch.HoldTime+10*time.Second {
			s.Fatalf("the calls took only %v", took)
		}
		if runs := s.runsOf(line[1].ID); runs > 0 || done.Changed != tasks {
			s.Errorf("%d tasks were cancelled, and the second one has started %d times", done.Changed, runs)
		}
	})
}
