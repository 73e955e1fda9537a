package functions

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"reparto/internal/test/testkit"
	quoting "reparto/internal/text/shell"
	"reparto/worker"
)

// TestExec_WithoutSupervisors_PassesSameTests repeats the tests of Exec without supervisors, as on other
// systems.
func TestExec_WithoutSupervisors_PassesSameTests(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	if os.Getenv(plainVariable) != "" {
		t.Skip("this is them")
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestExec", "-test.v")
	cmd.Env = append(os.Environ(), plainVariable+"=1")
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "--- PASS: TestExec_Cancelled_StopsProcessGroup") {
		t.Errorf("%v\n%s", err, out)
	}
}

func needSupervisor(t *testing.T) {
	t.Helper()
	if !supervising.Load() {
		t.Skip("without supervisors")
	}
}

// aTree is a command that starts processes in its directory, in every way that leaves a
// process group. It writes their ids to files, reports that it is ready, and waits.
const aTree = `
echo $$ > shell.pid
sleep 3600 & echo $! > child.pid
setsid sh -c 'echo $$ > session.pid; sleep 3600 & echo $! > grandchild.pid; trap "" TERM HUP; wait; wait' &
(setsid sh -c 'echo $$ > orphan.pid; exec sleep 3600' > /dev/null 2>&1 < /dev/null &)
(setsid sh -c 'setsid sleep 3600 & echo $! > deep.pid; trap "" TERM; kill -STOP $$; wait' &)
until [ -s child.pid -a -s session.pid -a -s grandchild.pid -a -s orphan.pid -a -s deep.pid ]; do sleep 0.01; done
echo 1 > ready
`

func pidsIn(t *testing.T, dir string) (pids []int) {
	t.Helper()
	files, _ := filepath.Glob(dir + "/*.pid")
	for _, f := range files {
		b, _ := os.ReadFile(f)
		pid, err := strconv.Atoi(strings.TrimSpace(string(b)))
		if err != nil {
			t.Errorf("%s: %v", f, err)
			continue
		}
		pids = append(pids, pid)
	}
	return pids
}

func TestExec_Cancelled_StopsProcessTree(t *testing.T) {
	needSupervisor(t)
	_, pids := end(t, aTree+"wait", ExecOptions{KillAfter: 100 * time.Millisecond})
	if len(pids) != 6 {
		t.Fatalf("got pids %v", pids)
	}
	for _, pid := range pids { // without waiting: Exec returns only after they have ended
		if !gone(pid) {
			t.Errorf("%d goes on", pid)
		}
	}
}

func TestExec_TaskEnds_LeavesNoDescendant(t *testing.T) {
	needSupervisor(t)
	for command, want := range map[string]string{aTree + "echo fine": "fine\n", aTree + "echo bad >&2; exit 3": ""} {
		dir := t.TempDir()
		out, err := Exec("cd "+quoting.Word(dir)+";"+command, ExecOptions{KillAfter: 100 * time.Millisecond})(t.Context(), worker.Task{})
		if string(out) != want || want == "" && (err == nil || err.Error() != "bad") || want != "" && err != nil {
			t.Errorf("got %q, %v", out, err)
		}
		pids := pidsIn(t, dir)
		if len(pids) != 6 {
			t.Fatalf("got pids %v", pids)
		}
		for _, pid := range pids {
			if !gone(pid) {
				t.Errorf("%d goes on", pid)
			}
		}
	}
}

// TestExecHelper_StartedByTest_RunsCommand is not a test but the program that the next test kills.
func TestExecHelper_StartedByTest_RunsCommand(t *testing.T) {
	command := os.Getenv("FUNCTIONS_TEST_COMMAND")
	if command == "" {
		t.Skip("run by others")
	}
	_, err := Exec(command, ExecOptions{})(context.Background(), worker.Task{})
	t.Fatalf("it ended: %v", err)
}

// TestExec_ProgramKilled_LeavesNoProcess: no process of the command outlives the program.
func TestExec_ProgramKilled_LeavesNoProcess(t *testing.T) {
	needSupervisor(t)
	dir := t.TempDir()
	program := exec.Command(os.Args[0], "-test.run=^TestExecHelper_StartedByTest_RunsCommand$")
	program.Env = append(os.Environ(), "FUNCTIONS_TEST_COMMAND=cd "+quoting.Word(dir)+";"+aTree+"wait")
	if err := program.Start(); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { _, err := os.Stat(dir + "/ready"); return err == nil })
	pids := append(pidsIn(t, dir), supervisorsOf(program.Process.Pid)...)
	if len(pids) != 7 {
		t.Errorf("got pids %v", pids)
	}
	_ = program.Process.Kill()
	_ = program.Wait()
	for _, pid := range pids {
		eventually(t, func() bool { return gone(pid) })
	}
}

// supervisorsOf returns the children of a process that have the name of a supervisor.
func supervisorsOf(parent int) (pids []int) {
	for _, p := range descendants(parent) {
		name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", p.pid))
		if p.parent == parent && strings.TrimSpace(string(name)) == supervisorName {
			pids = append(pids, p.pid)
		}
	}
	return pids
}

// TestExec_SupervisorKilled_FailsAndKillsGroup: the task fails, and the command's process group is
// killed.
func TestExec_SupervisorKilled_FailsAndKillsGroup(t *testing.T) {
	needSupervisor(t)
	dir := t.TempDir()
	go func() {
		eventually(t, func() bool { _, err := os.Stat(dir + "/ready"); return err == nil })
		for _, pid := range supervisorsOf(os.Getpid()) {
			_ = syscall.Kill(pid, syscall.SIGKILL)
		}
	}()
	command := "cd " + quoting.Word(dir) + "; sleep 3600 & echo $! > a.pid; echo $$ > b.pid; echo 1 > ready; wait"
	_, err := Exec(command, ExecOptions{KillAfter: 10 * time.Second})(t.Context(), worker.Task{})
	if err == nil || !strings.Contains(err.Error(), "its supervisor was killed") {
		t.Errorf("got %v", err)
	}
	for _, pid := range pidsIn(t, dir) {
		eventually(t, func() bool { return gone(pid) })
	}
}

func TestExec_OddProcessNames_AreParsed(t *testing.T) {
	for _, name := range []string{"sleep", "a) Z 1 (b", "((", "x y"} {
		file := filepath.Join(t.TempDir(), name)
		sleep, err := exec.LookPath("sleep")
		if err != nil {
			t.Fatal(err)
		}
		if err := os.Symlink(sleep, file); err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command(file, "3600")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		p, ok := processOf(cmd.Process.Pid)
		if !ok || p.parent != os.Getpid() || p.zombie {
			t.Errorf("%q: %+v, %v", name, p, ok)
		}
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
}

func TestReadEnding_SupervisorReports_AreParsedOrFail(t *testing.T) {
	lines := func(text string) *bufio.Scanner { return bufio.NewScanner(strings.NewReader(text)) }
	for text, want := range map[string]ending{
		"started 12\nended 768\n":                  {group: 12, wait: 768},
		"started 12\nended 9\n":                    {group: 12, wait: 9},
		"started 12\nalone\nended 0\nstarted 13\n": {group: 12, alone: true},
	} {
		if got := readEnding(lines(text)); got != want {
			t.Errorf("%q: got %+v", text, got)
		}
	}
	for _, text := range []string{"", "started 12\n", "started 12\nended", "ended x\n", "alone\n", "??\n"} {
		if got := readEnding(lines(text)); got.alone || got.failed == nil {
			t.Errorf("%q: got %+v", text, got)
		}
	}
	got := readEnding(lines("failed no such file\n"))
	if e, ok := errors.AsType[*startError](got.failed); !ok || e.Error() != "no such file" {
		t.Errorf("got %v", got.failed)
	}
}
