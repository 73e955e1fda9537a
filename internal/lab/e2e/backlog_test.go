package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// With fewWarm, all but about 50 of backlogTasks are cold.
var fewWarm = []string{"--max-warm-tasks", "200"}

const backlogTasks = 600

// enqueueBacklog enqueues backlogTasks tasks of sum, in groups that fit into memory.
func (b *balancer) enqueueBacklog() (ids []string) {
	for len(ids) < backlogTasks {
		ids = append(ids, b.enqueue("sum", 100)...)
	}
	return ids
}

func (b *balancer) listed(state string) int {
	b.t.Helper()
	return len(strings.FieldsFunc(b.client("list", "--state", state, "--limit", "0", "--output", "json"), func(r rune) bool { return r == '\n' }))
}

func (b *balancer) wantListed(state string, want int) {
	b.t.Helper()
	if got := b.listed(state); got != want {
		b.t.Errorf("%d tasks are listed as %s, want %d", got, state, want)
	}
}

func (b *balancer) wantCounted(n int, args ...string) {
	b.t.Helper()
	if out := b.client(append([]string{"functions"}, args...)...); !regexp.MustCompile(fmt.Sprintf(`(?m)^sum +.*\b%d\b`, n)).MatchString(out) {
		b.t.Errorf("want %d queued tasks: %s", n, out)
	}
}

// useCold makes each kind of call about cold tasks, and lets a worker at the holder run the rest.
func useCold(t *testing.T, at, holder *balancer, ids []string) {
	t.Helper()
	at.wantListed("queued", backlogTasks)
	if out := at.client("explain", ids[500]); !strings.Contains(out, "No connected worker offers the function sum") {
		t.Errorf("explain: %s", out)
	}
	if out := at.client("cancel", ids[501]); !strings.Contains(out, "CANCELLED") {
		t.Errorf("cancel: %s", out)
	}
	holder.wantCounted(backlogTasks - 1)
	waiting := start(t, "client", "wait", "--balancer", at.grpc, ids[backlogTasks-1])
	startWorker(t, holder, "w")
	if code := waiting.Exit(); code != cli.OK || strings.TrimSpace(waiting.Stdout()) != "3" {
		t.Errorf("wait: exit code %d, %s", code, waiting.Output())
	}
	testkit.Eventually(t, "all tasks have run", func() bool { return at.listed("succeeded") == backlogTasks-1 })
}

func TestBacklog_BalancerIsKilled_ColdTasksSurviveAlsoInABackup(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir, restored := t.TempDir(), filepath.Join(t.TempDir(), "restored")
	b := startBalancer(t, append(fewWarm, "--store", "file:"+dir)...)
	ids := b.enqueueBacklog()
	checkpoint, _ := run(t, "client", "store", "checkpoint", "--balancer", b.grpc)
	backup, err := exec.Command(pathOf(t, "client"), "store", "export", strings.TrimSpace(checkpoint)).Output()
	if err != nil {
		t.Fatal(err)
	}
	b.Kill()
	b = startBalancer(t, append(fewWarm, "--store", "file:"+dir)...)
	useCold(t, b, b, ids)

	if p := startIn(t, strings.NewReader(string(backup)), "client", "store", "import", restored); p.Exit() != cli.OK {
		t.Fatal(p.Output())
	}
	b = startBalancer(t, append(fewWarm, "--store", "file:"+restored)...)
	b.wantCounted(backlogTasks)
	b.client("cancel", "--all", "--function", "sum")
	b.wantListed("cancelled", backlogTasks)
}

func TestBacklog_IsAdopted_AnyBalancerFindsItsColdTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	a, b := startNode(t, url, "a", fewWarm...), startNode(t, url, "b", fewWarm...)
	ids := a.enqueueBacklog()
	a.Signal(syscall.SIGTERM)
	b.WaitLine(fmt.Sprintf(`tasks adopted.* tasks=%d `, backlogTasks))
	c := startNode(t, url, "c")
	useCold(t, c, b, ids)
}
