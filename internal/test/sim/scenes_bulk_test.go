package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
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
		// The test cancels all tasks in bulk, and checks that none starts meanwhile. The tasks must run in order, and
		// the delayed task "head" blocks the rest. A bulk cancel works from the highest ID down, so it cancels "head"
		// first. That unblocks the next task in line, "a00001", which is cancelled only at the very end.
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
		if took := time.Since(began); took < dispatch.FreezeTime+10*time.Second {
			s.Fatalf("the calls took only %v", took)
		}
		if runs := s.runsOf(line[1].ID); runs > 0 || done.Changed != tasks {
			s.Errorf("%d tasks were cancelled, and the second one has started %d times", done.Changed, runs)
		}
	})
}

func TestCancelAll_SlowStoreAwayFromTheHolder_CancelsEachTaskInSeveralCalls(t *testing.T) {
	testkit.Slow(t)
	play(t, func(s *scene) {
		const tasks = 4000
		s.options.Cluster.Lease = time.Minute
		holder, other := s.balancer(0), s.balancer(1)
		s.worker(holder, "w", "f")
		all := make([]client.DurableTask, tasks)
		// The test checks that no queued task starts during a bulk cancel, even if worker slots become free. A bulk
		// cancel works from the highest ID down. So give the highest IDs to the tasks that will be running: they are
		// cancelled first, and free their slots while the other tasks are still queued.
		for i := range all {
			all[i] = client.DurableTask{ID: fmt.Sprintf("a%05d", tasks-i), Function: "f", Payload: []byte("1h")}
		}
		ids := s.enqueueAll(holder, all)
		s.awaitRuns(1, ids[:4]...)
		holder.store.lag.Store(int64(300 * time.Millisecond))

		req, changed, calls := &pb.CancelTasksRequest{Filter: &pb.TaskFilter{Function: "f"}}, int64(0), 0
		for calls == 0 || req.PageToken != "" {
			resp := &pb.CancelTasksResponse{}
			s.within(25*time.Second, "a call", func() {
				s.check(other.Invoke(s.Context(), pb.TaskService_CancelTasks_FullMethodName, req, resp))
			})
			req.PageToken = resp.GetNextPageToken()
			changed += resp.GetChanged()
			calls++
		}

		hasRun := func(id string) bool { return s.runsOf(id) > 0 }
		if started := slices.ContainsFunc(ids[4:], hasRun); started || changed != tasks || calls == 1 {
			s.Errorf("%d calls have cancelled %d tasks; a queued one has started: %t", calls, changed, started)
		}
	})
}
