package functions

import (
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"reparto/worker"
)

// The tests of this file are not parallel, so no other command takes their supervisors.

// supervisorOf runs a command, and returns the ID of its supervisor's process.
func supervisorOf(t *testing.T, command string) int {
	t.Helper()
	out, err := Exec("echo $PPID; "+command, ExecOptions{KillAfter: time.Minute})(t.Context(), worker.Task{})
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(out)))
	if err != nil {
		t.Fatal(err)
	}
	return pid
}

func TestExec_CommandLeavesNoProcess_ReusesSupervisor(t *testing.T) {
	needSupervisor(t)
	first := supervisorOf(t, "true")
	openFiles := func() int {
		entries, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", first))
		if err != nil {
			t.Fatal(err)
		}
		return len(entries)
	}
	before := openFiles()
	for _, command := range []string{"true", "true & wait", "cat | cat"} {
		if pid := supervisorOf(t, command); pid != first {
			t.Errorf("%q: got the supervisor %d, want %d", command, pid, first)
		}
	}
	if after := openFiles(); after > before {
		t.Errorf("the supervisor has %d open files, and had %d", after, before)
	}
}

func TestExec_CommandLeavesProcess_EndsSupervisor(t *testing.T) {
	needSupervisor(t)
	if pid := supervisorOf(t, "setsid sleep 3600 >/dev/null 2>&1 &"); !gone(pid) {
		t.Errorf("the supervisor %d still runs", pid)
	}
}

func TestExec_ReusedSupervisor_PassesOnlyOwnEnvironmentAndFiles(t *testing.T) {
	needSupervisor(t)
	const command = `ls /proc/$$/fd; echo "$A"`
	files, err := exec.Command(shellProgram, "-c", `ls /proc/$$/fd; true`).Output() // a test may inherit some
	if err != nil {
		t.Fatal(err)
	}
	large := strings.Repeat("\xff", 100<<10) // three of them exceed the buffer of a socket
	for want, env := range map[string][]string{large: {"A=old", "A=" + large, "B=" + large, "C=" + large}, "": nil} {
		env = append([]string{"PATH=" + os.Getenv("PATH")}, env...)
		out, err := Exec(command, ExecOptions{Env: env})(t.Context(), worker.Task{})
		if string(out) != string(files)+want+"\n" || err != nil {
			t.Errorf("got %.40q, %v; want the files %q", out, err, files)
		}
	}
}

func TestExec_IdleSupervisorKilled_StartsAnother(t *testing.T) {
	needSupervisor(t)
	first := supervisorOf(t, "true")
	if err := syscall.Kill(first, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { // its socket is closed when its last thread has ended
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", first))
		return gone(first) && len(threads) <= 1
	})
	if pid := supervisorOf(t, "true"); pid == first {
		t.Errorf("got the killed supervisor %d", pid)
	}
}

func TestSupervisorPool_IdleForTooLong_EndsSupervisor(t *testing.T) {
	var pool supervisorPool
	needSupervisor(t)
	s, err := startSupervisor(nil)
	if err != nil {
		t.Fatal(err)
	}
	pool.put(s)
	s.expiry.Reset(0)
	eventually(t, func() bool { return gone(s.process.Process.Pid) })
	if pool.take() != nil {
		t.Error("the pool still has the supervisor")
	}
}
