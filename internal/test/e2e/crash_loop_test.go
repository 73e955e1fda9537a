package e2e

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// crasher is a balancer that restarts at once under its name, and never outlives its claim window.
type crasher struct {
	*balancer
	url    string
	taskID string // of a long task that has begun at runner
	runner *testkit.Process
}

func startCrasher(t *testing.T, url string) *crasher {
	c := &crasher{balancer: startNode(t, url, "sick"), url: url}
	c.runner = startWorker(t, c.balancer, "first")
	c.taskID = c.client("enqueue", "sleep", "1h")
	c.awaitRunning("first")
	c.client("enqueue", "unserved", "x") // its answer follows the write of the assignment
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
	args := nodeArgs(c.url, "sick", "--claim-window", "1h", "--lease", "20s") // the other one adopts first
	c.balancer = startBalancerOf(t, "balancer", c.grpc, args...)
}

func TestCrashLoop_WorkerIsGone_HealthyBalancerRunsTheTask(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	healthy := startNode(t, url, "healthy")
	startWorker(t, healthy, "second")
	c := startCrasher(t, url)
	c.Signal(testkit.SIGSTOP) // so that it does not notice the end of its worker
	c.runner.Kill()
	c.crash(t)
	c.crash(t)
	healthy.awaitRunning("second")
}

func TestCrashLoop_WorkerClaimsTheTask_BalancerKeepsIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	startNode(t, url, "healthy", "--lease", "10m") // it adopts nothing during a slow restart
	c := startCrasher(t, url)
	for range 2 {
		c.await(t, "max(beat) < 1e18 FROM reparto.journal") // no balancer is on probation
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
