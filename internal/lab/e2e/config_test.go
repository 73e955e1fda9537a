package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// TestBalancer_SIGHUP_AppliesLimits: SIGHUP applies a changed file. An invalid file changes
// nothing, and the balancer continues.
func TestBalancer_SIGHUP_AppliesLimits(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	path := filepath.Join(t.TempDir(), "balancer.yaml")
	write := func(limit string) {
		t.Helper()
		text := fmt.Sprintf("legacy-clients: ''\nlegacy-workers: ''\nstore: 'memory:'\nmax-function-queued-tasks: %s\n", limit)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("1")
	b := startBalancer(t, "--config", path, "--legacy-clients", "", "--store", "memory:")
	queued := func(n int64) {
		t.Helper()
		testkit.Eventually(b.t, fmt.Sprint(n, " tasks are queued"), func() bool { return b.info().GetQueued() == n })
	}
	refused := func() {
		t.Helper()
		if s := <-submit(t.Context(), b.conn, "f", "x"); status.Code(s.err) != codes.ResourceExhausted {
			t.Fatalf("%v, %v; want it to be refused", s.resp, s.err)
		}
	}
	submit(t.Context(), b.conn, "f", "x")
	queued(1)
	refused()

	write("3")
	b.Signal(syscall.SIGHUP)
	b.WaitLine(`a key has changed.*key=max-function-queued-tasks from=1 to=3`)
	submit(t.Context(), b.conn, "f", "x")
	submit(t.Context(), b.conn, "f", "x")
	queued(3)
	refused()
	if got := b.info().GetLimits().GetMaxFunctionQueuedTasks(); got != 3 {
		t.Errorf("the balancer tells a limit of %d", got)
	}

	write("many")
	b.Signal(syscall.SIGHUP)
	b.WaitLine(`nothing has changed.*balancer.yaml:4: max-function-queued-tasks: .*many`)
	queued(3)

	if err := os.WriteFile(path, nil, 0o600); err != nil { // like a file that is just being written
		t.Fatal(err)
	}
	b.Signal(syscall.SIGHUP)
	b.WaitLine(`nothing has changed.*balancer.yaml: holds no key`)
	queued(3)
	refused()

	write("1\naddress-tasks: -1")
	b.Signal(syscall.SIGHUP)
	b.WaitLine(`nothing has changed.*--address-tasks is -1; give 0 or more`)

	write("1\nheartbeat: 5s")
	b.Signal(syscall.SIGHUP)
	b.WaitLine(`needs a restart" key=heartbeat running=10s configured=5s`)
	queued(3) // queued tasks are kept
	refused()
}

// TestWorker_SIGHUP_StaysConnected: the worker reloads its file without disconnecting.
func TestWorker_SIGHUP_StaysConnected(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	path := filepath.Join(t.TempDir(), "worker.yaml")
	if err := os.WriteFile(path, []byte("slots: 2\nlog-level: info\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	b := startBalancer(t)
	w := startWorker(t, b, "w", "--config", path)
	if got := b.worker("w").GetSlots(); got != 2 {
		t.Fatalf("the worker has %d slots; its file says 2", got)
	}
	if err := os.WriteFile(path, []byte("slots: 3\nlog-level: debug\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.Signal(syscall.SIGHUP)
	w.WaitLine(`key=log-level from=info to=debug`)
	w.WaitLine(`needs a restart" key=slots running=2 configured=3`)
	if out := outcome(t, submit(t.Context(), b.conn, "sum", "1,2")); !strings.Contains(out.String(), `"3"`) {
		t.Errorf("%v", out)
	}
}
