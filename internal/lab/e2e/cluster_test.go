package e2e

import (
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// pair starts two balancers on one database. The lease is short, so that the tests are.
func pair(t *testing.T) (a, b *balancer) {
	t.Helper()
	url := servers.SharedPostgres(t).Database(t)
	return startNode(t, url, "a"), startNode(t, url, "b")
}

func startNode(t *testing.T, url, name string, args ...string) *balancer {
	t.Helper()
	return startNodeOf(t, "balancer", url, name, args...)
}

func startNodeOf(t *testing.T, program, url, name string, args ...string) *balancer {
	t.Helper()
	return startBalancerOf(t, program, testkit.FreePort(t), nodeArgs(url, name, args...)...)
}

func nodeArgs(url, name string, args ...string) []string {
	return append([]string{"--store", url, "--node", name, "--lease", "6s", "--claim-window", "2s", "--drain-timeout", "5s"}, args...)
}

// client runs the command line client for a balancer, which must succeed, and returns its
// output.
func (b *balancer) client(args ...string) string {
	b.t.Helper()
	out, code := run(b.t, "client", slices.Insert(args, 1, "--balancer", b.grpc)...)
	if code != cli.OK {
		b.t.Fatalf("client %v: exit code %d, %s", args, code, out)
	}
	return strings.TrimSpace(out)
}

// enqueue enqueues tasks with the payload "1,2" and returns their IDs.
func (b *balancer) enqueue(function string, n int) []string {
	b.t.Helper()
	args := []string{"enqueue", function}
	for range n {
		args = append(args, "1,2")
	}
	return strings.Fields(b.client(args...))
}

// Each call about a task works at the balancer that does not hold it.
func TestCluster_CallsAtTheOtherBalancer_Work(t *testing.T) {
	t.Parallel()
	a, b := pair(t)
	ids := a.enqueue("sum", 4)
	if out := b.client("get", ids[0]); !strings.Contains(out, "QUEUED") {
		t.Errorf("get: %s", out)
	}
	if out := b.client("explain", ids[0]); !strings.Contains(out, "No connected worker offers the function sum") {
		t.Errorf("explain: %s", out)
	}
	if out := b.client("functions", "--cluster"); !regexp.MustCompile(`(?m)^sum +.*\b4\b`).MatchString(out) {
		t.Errorf("functions of all balancers: %s", out)
	}
	b.client("pause", "sum")
	testkit.Eventually(t, "the pause is known to the other balancer", func() bool { return strings.Contains(a.client("functions"), "paused") })
	b.client("cancel", ids[1])
	if out := a.client("get", ids[1]); !strings.Contains(out, "CANCELLED") {
		t.Errorf("after cancel: %s", out)
	}
	b.client("retry", ids[1])
	if out := a.client("explain", ids[1]); !strings.Contains(out, "The function sum is paused") {
		t.Errorf("explain after retry: %s", out)
	}
	startWorker(t, a, "w1")
	startWorker(t, b, "w2")
	waiting := start(t, "client", append([]string{"wait", "--balancer", b.grpc}, ids...)...)
	b.client("resume", "sum")
	if code := waiting.Exit(); code != cli.OK || strings.Count(waiting.Stdout(), "3") < 4 {
		t.Errorf("wait: exit code %d, %q, want four times 3", code, waiting.Stdout())
	}
	if out := b.client("nodes"); !strings.Contains(out, "b*") || !strings.Contains(out, a.grpc) {
		t.Errorf("nodes: %s", out)
	}
}

func TestCluster_BalancerIsKilled_TheOtherFinishesItsTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	a, b := pair(t)
	ids := a.enqueue("sum", 100)
	startWorker(t, b, "w")
	a.Signal(syscall.SIGKILL)
	b.client(append([]string{"wait"}, ids...)...)
}
