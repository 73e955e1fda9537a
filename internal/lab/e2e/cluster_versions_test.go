package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// nextBalancer builds a balancer with a newer version of the tables, which the present
// one can still use.
func nextBalancer(t *testing.T) string {
	t.Helper()
	const file, last = "../../store/postgres/schema.go", "\n}\n\nfunc file("
	source, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	next := strings.Replace(string(source), last, "\n\t{\"ALTER TABLE reparto.task ADD note text\", 1, \"\"},"+last, 1)
	if next == string(source) {
		t.Fatalf("%s has no list of steps", file)
	}
	dir := t.TempDir()
	path, err := filepath.Abs(file)
	if err != nil {
		t.Fatal(err)
	}
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{path: filepath.Join(dir, "schema.go")}})
	if err != nil {
		t.Fatal(err)
	}
	for name, content := range map[string][]byte{"schema.go": []byte(next), "overlay.json": overlay} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	binary := filepath.Join(dir, "balancer")
	if out, err := exec.Command("go", "build", "-ldflags=-s -w", "-overlay", filepath.Join(dir, "overlay.json"), "-o", binary, "reparto/cmd/balancer").CombinedOutput(); err != nil {
		t.Fatalf("build the next balancer: %v\n%s", err, out)
	}
	return binary
}

// TestRollingUpgrade_TwoVersions_WorkSideBySide: the newer balancer changes the tables
// while the older one uses them. Either can adopt the tasks of the other.
func TestRollingUpgrade_TwoVersions_WorkSideBySide(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	next := nextBalancer(t)
	url := servers.SharedPostgres(t).Database(t)
	older := startNode(t, url, "a")
	load := startEnqueuing(older, 4)
	testkit.Eventually(t, "tasks are accepted", func() bool { return load.accepted.Load() > 20 })
	newer := startNodeOf(t, next, url, "b")
	newer.WaitLine("the tables were changed")
	before := load.accepted.Load()
	testkit.Eventually(t, "the older balancer continues", func() bool { return load.accepted.Load() > before+20 })
	r := newRuns(t)
	r.worker(older, "w1")
	r.worker(newer, "w2")
	newer.accepts(&pb.EnqueueTask{Function: "count", TaskId: "new"})
	if got := older.finished("new"); string(got.GetResult()) != "1" {
		t.Errorf("a task of the newer balancer: %v", got)
	}

	// The older one hands its tasks over, and a third one of its version joins.
	older.client("pause", "count")
	older.accepts(&pb.EnqueueTask{Function: "count", TaskId: "old"})
	older.Signal(syscall.SIGTERM)
	load.clients.Wait()
	if code := older.Exit(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
	newer.WaitLine("tasks adopted")
	again := startNode(t, url, "a")
	again.client("resume", "count")
	if got := again.finished("old"); string(got.GetResult()) != "1" {
		t.Errorf("a task of the older balancer: %v", got)
	}
	testkit.Eventually(t, "all tasks have run", func() bool { return int64(len(r.all())) >= load.accepted.Load()+2 })
	for id, n := range r.all() {
		if n != 1 {
			t.Errorf("task %s has run %d times", id, n)
		}
	}
}
