package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
)

// TestWorker_Killed_LeavesNoProcesses: the command, all its descendants in any
// session, and its supervisor end. The task runs again on another worker.
func TestWorker_Killed_LeavesNoProcesses(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "setsid")
	dir := t.TempDir()
	// Each attempt writes the ids of its processes to files with its own prefix.
	command := `f=` + dir + `/$REPARTO_TASK_ATTEMPT
if [ $REPARTO_TASK_ATTEMPT -gt 1 ]; then echo again; exit; fi
echo $$ > $f.shell.pid; echo $PPID > $f.supervisor.pid
sleep 3600 & echo $! > $f.child.pid
setsid sh -c "trap '' TERM HUP; sleep 3600 & echo \$\$ > $f.session.pid; echo \$! > $f.grandchild.pid; wait" &
(setsid sh -c "echo \$\$ > $f.orphan.pid; exec sleep 3600" > /dev/null 2>&1 < /dev/null &)
until [ -s $f.session.pid -a -s $f.grandchild.pid -a -s $f.orphan.pid ]; do sleep 0.01; done
echo 1 > $f.ready
wait`
	b := startBalancer(t)
	w := startWorker(t, b, "w1", "--exec", "tree="+command)
	done := submit(t.Context(), b.conn, "tree", "x")
	testkit.Eventually(b.t, "the command has started all of them", func() bool { _, err := os.Stat(dir + "/1.ready"); return err == nil })
	startWorker(t, b, "w2", "--exec", "tree="+command)
	files, _ := filepath.Glob(dir + "/1.*.pid")
	if len(files) != 6 {
		t.Fatalf("there are %v", files)
	}
	w.Signal(syscall.SIGKILL)
	w.Exit()
	for _, f := range files {
		text, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
		if err != nil {
			t.Fatal(err)
		}
		testkit.Eventually(b.t, filepath.Base(f)+" has ended", func() bool {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			return err != nil || strings.Contains(string(stat), ") Z ")
		})
	}
	if got := outcome(t, done); got.GetText() != "again\n" || got.GetWorkerId() != "w2" {
		t.Errorf("got %v", got)
	}
}
