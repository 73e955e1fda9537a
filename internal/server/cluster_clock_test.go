package server

import (
	"context"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// The test writes the records of a balancer whose clock is an hour ahead or behind. That is
// all that others see of a balancer's clock.
func TestCluster_ClocksAnHourApart_AdoptedTasksRunAtOnce(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	b := namedBalancer(t, "b", Options{Store: url})
	b.work(worker.Handlers{"f": echoing}, 1)
	a, err := postgres.Open(t.Context(), url, postgres.Options{Node: "a", Cluster: t.Name(), Migrate: true})
	if err != nil {
		t.Fatal(err)
	}
	clocks := map[string]time.Duration{"ahead": time.Hour, "behind": -time.Hour}
	for id, by := range clocks {
		r, now := storetest.Small(id, task.Queued), time.Now().Add(by)
		r.Priority, r.Durable = task.DefaultPriority, &task.Durable{TTL: 2 * time.Hour, Retention: time.Hour}
		r.Enqueued, r.Due, r.Deadline = now, now, now.Add(r.Durable.TTL)
		storetest.Write(t, a, storetest.New(r))
	}
	if err := a.Close(time.Minute); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for id := range clocks {
		if outcome, err := b.Wait(ctx, id); err != nil {
			t.Errorf("%s: %+v, %v", id, outcome, err)
		}
	}
}
