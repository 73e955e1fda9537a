package e2e

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// crasher is a balancer in a crash loop: the test keeps killing it and restarting it under the same name. A restarted
// balancer waits for the workers of its running tasks to reconnect (--claim-window). The test always kills the balancer
// before that wait times out, so this balancer never gets as far as reassigning the task of a dead worker.
type crasher struct {
	*balancer
	url    string
	taskID string // the ID of a long task, which runs on the worker process `runner`
	runner *testkit.Process
}

func startCrasher(t *testing.T, url string) *crasher {
	c := &crasher{balancer: startNode(t, url, "sick"), url: url}
	c.runner = startWorker(t, c.balancer, "first")
	c.taskID = c.client("enqueue", "sleep", "1h")
	c.awaitRunning("first")
	// Wait until the store shows the long task as running, by enqueueing a dummy task. The balancer writes to the store
	// in order, so it acknowledges the dummy only after it has stored the start of the long task.
	c.client("enqueue", "unserved", "x")
	return c
}

func (b *balancer) awaitRunning(workerID string) {
	b.t.Helper()
	testkit.Eventually(b.t, workerID+" runs the task", func() bool { return len(b.worker(workerID).GetRunning()) > 0 })
}

// await waits until a condition in SQL holds.
func (c *crasher) await(t *testing.T, condition string) {
	conn, err := pgx.Connect(t.Context(), c.url)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	testkit.Eventually(t, condition, func() (holds bool) {
		return conn.QueryRow(t.Context(), "SELECT "+condition).Scan(&holds) == nil && holds
	})
}

func (c *crasher) crash(t *testing.T) {
	c.Kill()
	c.await(t, `NOT EXISTS (SELECT FROM reparto.journal, pg_locks
WHERE holder_name = 'sick' AND classid::bigint << 32 | objid::bigint = holder)`)
	// Let the healthy balancer be the first to take over the tasks of the killed process. A balancer with a longer
	// lease waits longer before a takeover, so restart the crashing balancer with the longer lease.
	args := nodeArgs(c.url, "sick", "--claim-window", "1h", "--lease", "20s")
	c.balancer = startBalancerOf(t, "balancer", c.grpc, args...)
}

func TestCrashLoop_WorkerIsGone_HealthyBalancerRunsTheTask(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	healthy := startNode(t, url, "healthy")
	startWorker(t, healthy, "second")
	c := startCrasher(t, url)
	c.Signal(testkit.SIGSTOP) // freeze the balancer, so that it does not notice the death of its worker
	c.runner.Kill()
	c.crash(t)
	c.crash(t)
	healthy.awaitRunning("second")
}

func TestCrashLoop_WorkerClaimsTheTask_BalancerKeepsIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	// Keep the healthy balancer from taking over the task, even if the crashing balancer restarts slowly. A balancer
	// with a longer lease waits longer before a takeover.
	startNode(t, url, "healthy", "--lease", "10m")
	c := startCrasher(t, url)
	for range 2 {
		// Wait until every balancer has declared itself stable, so that the next crash does not count as a crash loop.
		// Until then, bit 62 of its heartbeat counter is set.
		c.await(t, "max(beat) < 1e18 FROM reparto.journal")
		c.crash(t)
		c.WaitLine("durable tasks loaded")
	}
}

func TestCrashLoop_NoOtherBalancer_ReportsAStall(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	c := startCrasher(t, servers.SharedPostgres(t).Database(t))
	c.Signal(testkit.SIGSTOP)
	c.runner.Kill()
	c.crash(t)
	c.crash(t)
	testkit.Eventually(t, "the stall is reported", func() bool {
		return strings.Contains(c.client("explain", c.taskID), "keeps restarting")
	})
}
