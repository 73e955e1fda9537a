package e2e

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// TestSlowDatabase_SubmittedTasks_AreNotDelayed: durable tasks wait for the database all
// the time, at the same balancer and the same worker as the submitted ones.
func TestSlowDatabase_SubmittedTasks_AreNotDelayed(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startRemote(t, servers.SharedPostgres(t).Database(t), "a")
	newRuns(t).worker(b.balancer, "w")
	ctx, stop := context.WithCancel(t.Context())
	var stored atomic.Int64
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for range 4 {
		clients.Go(func() {
			for ctx.Err() == nil {
				resp, err := pb.NewTaskServiceClient(b.conn).Enqueue(ctx, &pb.EnqueueRequest{Tasks: []*pb.EnqueueTask{{Function: "count"}}})
				if ctx.Err() == nil && (err != nil || resp.GetResults()[0].GetError() != nil) {
					t.Errorf("Enqueue: %v, %v", resp, err)
					return
				}
				stored.Add(1)
			}
		})
	}
	var usual time.Duration
	pace := time.NewTicker(2 * time.Millisecond)
	defer pace.Stop()
	for _, delay := range []time.Duration{0, 5 * time.Millisecond, 50 * time.Millisecond, 500 * time.Millisecond} {
		b.database.Delay(delay / 2) // in each direction
		before := stored.Load()
		var took []time.Duration
		for ; len(took) < 200 || stored.Load() < before+8; <-pace.C {
			began := time.Now()
			outcome(t, submit(ctx, b.conn, "count", ""))
			took = append(took, time.Since(began))
		}
		slices.Sort(took)
		median := took[len(took)/2]
		t.Logf("with %v for each statement, half of %d submitted tasks took up to %v; %d durable tasks were stored", delay, len(took), median, stored.Load()-before)
		if usual == 0 {
			usual = median
		}
		if median > max(10*usual, 100*time.Millisecond) { // a busy machine adds less than that
			t.Errorf("with %v for each statement, submitted tasks take %v instead of %v", delay, median, usual)
		}
	}
}
