//go:build unix

package functions

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	quoting "reparto/internal/text/shell"
	"reparto/worker"
)

func TestParseExec_FlagValues_AreSplitOrRefused(t *testing.T) {
	name, command, err := ParseExec(" wc = wc -w | tr -d '=' ")
	if err != nil || name != "wc" || command != "wc -w | tr -d '='" {
		t.Errorf("got %q, %q, %v", name, command, err)
	}
	for _, spec := range []string{"", "rev", "=rev", "rev=", " = ", "a=b\x00"} {
		if _, _, err := ParseExec(spec); err == nil {
			t.Errorf("%q is taken", spec)
		}
	}
}

func run(t *testing.T, command, payload string, o ExecOptions) (string, error) {
	t.Helper()
	out, err := Exec(command, o)(t.Context(), worker.Task{ID: "t1", Function: "f", Attempt: 2, Payload: []byte(payload)})
	return string(out), err
}

func TestExec_Success_ReturnsExactStdout(t *testing.T) {
	big := strings.Repeat("0123456789abcdef", 1<<16)
	for _, c := range []struct{ command, payload, want string }{
		{"cat", "a\x00\xff\n\n", "a\x00\xff\n\n"},
		{"rev | tr a-z A-Z", "abc\n", "CBA\n"},
		{"true", "", ""},
		{"printf '%s %s %s' $REPARTO_TASK_ID $REPARTO_TASK_FUNCTION $REPARTO_TASK_ATTEMPT", "", "t1 f 2"},
		{"cat", big, big},
		{"echo done", big, "done\n"}, // does not read its input
		{"exec 0<&-; echo done", big, "done\n"},
		{"echo oops >&2; echo fine", "", "fine\n"},
	} {
		got, err := run(t, c.command, c.payload, ExecOptions{})
		if err != nil || got != c.want {
			t.Errorf("%s: got %.40q, %v; want %.40q", c.command, got, err, c.want)
		}
	}
}

// failureOf returns err as the balancer receives it.
func failureOf(err error) string { return fmt.Sprintf("%v", err) }

func TestExec_Failure_ReportsLastStderrLine(t *testing.T) {
	for command, want := range map[string]string{
		"echo first >&2; echo ' the disk is full ' >&2; echo >&2; exit 3": "the disk is full",
		"exit 3":                            "exit status 3",
		"exit 75":                           "exit status 75",
		"echo later >&2; exit 75":           "later",
		"kill -9 $$":                        "signal: killed",
		"printf 'no line feed' >&2; exit 1": "no line feed",
		`printf '\377\n' >&2; exit 1`:       "\uFFFD",
	} {
		got, err := run(t, command, "", ExecOptions{})
		if err == nil || failureOf(err) != want {
			t.Errorf("%s: got %q, %v; want the failure %q", command, got, err, want)
		}
	}
	if _, err := run(t, "no-such-command-here", "", ExecOptions{}); err == nil || !strings.Contains(err.Error(), "not found") {
		t.Errorf("got %v, want the shell's own word", err)
	}
	if _, err := run(t, "/", "", ExecOptions{}); err == nil || !strings.Contains(err.Error(), "/") {
		t.Errorf("got %v, want the shell's own word", err)
	}
}

// TestExec_Metadata_IsOneVariableOfJSON: no metadata key can create or change another
// variable.
func TestExec_Metadata_IsOneVariableOfJSON(t *testing.T) {
	hostile := map[string]string{
		"room": "a b", "PATH": "/evil", "REPARTO_ID": "x", "a=b": "c\nd", "a-b": "1", "a_b": "2", "$(id)": "`id`; \"'\\<&>", "zero": "\x00", "é": "ü",
	}
	for _, want := range []map[string]string{nil, {}, {"k": ""}, hostile} {
		out, err := Exec("env -0", ExecOptions{})(t.Context(), worker.Task{ID: "t1", Function: "f", Attempt: 1, Metadata: want})
		if err != nil {
			t.Fatal(err)
		}
		found := false
		for v := range strings.SplitSeq(string(out), "\x00") {
			name, value, _ := strings.Cut(v, "=")
			if name == "PATH" && value != os.Getenv("PATH") || name == "REPARTO_ID" || name == "a" {
				t.Errorf("%q has come of the metadata", v)
			}
			if name != "REPARTO_TASK_METADATA" {
				continue
			}
			found = true
			var got map[string]string
			if err := json.Unmarshal([]byte(value), &got); err != nil || got == nil || !maps.Equal(got, want) {
				t.Errorf("got %s, %v; want %v", value, err, want)
			}
		}
		if !found {
			t.Errorf("REPARTO_TASK_METADATA is missing in %q", out)
		}
	}
}

// TestExec_LargestMetadata_Fits: the largest accepted metadata is within the system's
// limit for one variable.
func TestExec_LargestMetadata_Fits(t *testing.T) {
	m := map[string]string{}
	for i := range 64 { // of 256 bytes each: 16 KiB together
		m[fmt.Sprintf("%02d", i)] = strings.Repeat("\x01", 254)
	}
	out, err := Exec(`printf %s "$REPARTO_TASK_METADATA"`, ExecOptions{})(t.Context(), worker.Task{Metadata: m})
	var got map[string]string
	if err != nil || json.Unmarshal(out, &got) != nil || !maps.Equal(got, m) {
		t.Errorf("got %.80q, %v", out, err)
	}
}

// TestExec_Env_IsInPlaceOfOurs: Env replaces the worker's environment, and Exec's own
// variables override those in Env.
func TestExec_Env_IsInPlaceOfOurs(t *testing.T) {
	t.Setenv("EXEC_TEST", "ours")
	env := []string{"A=1", "REPARTO_TASK_ID=stale", "REPARTO_TASK_METADATA=stale"}
	got, err := run(t, "echo $EXEC_TEST,$A,$REPARTO_TASK_ID,$REPARTO_TASK_METADATA", "", ExecOptions{Env: env})
	if err != nil || got != ",1,t1,{}\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestExec_OutputOverLimit_Fails(t *testing.T) {
	t.Parallel()
	o := ExecOptions{MaxOutput: 1000, KillAfter: time.Second}
	if got, err := run(t, "head -c 1000 /dev/zero", "", o); err != nil || len(got) != 1000 {
		t.Errorf("at the limit: got %d bytes, %v", len(got), err)
	}
	if got, err := run(t, "head -c 1001 /dev/zero", "", o); err == nil || !strings.Contains(err.Error(), "more than 1000 bytes") {
		t.Errorf("past the limit: got %d bytes, %v", len(got), err)
	}
	// An endless output, and one from a command that also ignores signals.
	for _, command := range []string{"yes", "trap '' TERM PIPE; yes; sleep 3600"} {
		if _, err := run(t, command, "", o); err == nil || !strings.Contains(err.Error(), "more than 1000 bytes") {
			t.Errorf("%s: got %v", command, err)
		}
	}
}

// end starts a command that writes a file named ready, and then cancels it. It returns
// the time that the command took to end, and the ids of the processes that wrote .pid
// files.
func end(t *testing.T, command string, o ExecOptions) (took time.Duration, pids []int) {
	t.Helper()
	dir := t.TempDir()
	ctx, cancel := context.WithCancelCause(t.Context())
	gone := errors.New("nobody wants it")
	var wg sync.WaitGroup
	defer wg.Wait()
	var began time.Time
	wg.Go(func() {
		eventually(t, func() bool { b, _ := os.ReadFile(dir + "/ready"); return len(b) > 0 })
		began = time.Now()
		cancel(gone)
	})
	_, err := Exec("cd "+quoting.Word(dir)+"; "+command, o)(ctx, worker.Task{ID: "t1"})
	if !errors.Is(err, gone) {
		t.Errorf("%s: got %v, want the context's cause", command, err)
	}
	took = time.Since(began)
	files, _ := filepath.Glob(dir + "/*.pid")
	for _, f := range files {
		b, _ := os.ReadFile(f)
		pid, _ := strconv.Atoi(strings.TrimSpace(string(b)))
		pids = append(pids, pid)
	}
	return took, pids
}

func eventually(t *testing.T, ok func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !ok(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Error("it never came to be")
			return
		}
	}
}

// gone reports whether the process has ended. A zombie counts as ended.
func gone(pid int) bool {
	if syscall.Kill(pid, 0) != nil {
		return true
	}
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && strings.Contains(string(stat), ") Z ")
}

func TestExec_Cancelled_StopsProcessGroup(t *testing.T) {
	took, pids := end(t, `sleep 3600 & echo $! > a.pid; sleep 3600 & echo $! > b.pid; echo 1 > ready; wait`, ExecOptions{KillAfter: 5 * time.Minute})
	if took > time.Minute {
		t.Errorf("took %v: SIGTERM did not end it", took)
	}
	if len(pids) != 2 {
		t.Fatalf("got pids %v", pids)
	}
	for _, pid := range pids {
		eventually(t, func() bool { return gone(pid) })
	}
}

func TestExec_SIGTERMIgnored_KillsTheCommand(t *testing.T) {
	t.Parallel()
	const killAfter = 300 * time.Millisecond
	for _, command := range []string{
		`trap '' TERM; echo $$ > a.pid; echo 1 > ready; while :; do sleep 1; done`,
		// The shell ends at once, but its child ignores SIGTERM: first with the output
		// open, then with the output closed.
		`sh -c "trap '' TERM; echo \$\$ > a.pid; echo 1 > ready; while :; do sleep 1; done" & wait`,
		`sh -c "trap '' TERM; echo \$\$ > a.pid; echo 1 > ready; while :; do sleep 1; done" >/dev/null 2>&1 & wait`,
	} {
		took, pids := end(t, command, ExecOptions{KillAfter: killAfter})
		if took < killAfter {
			t.Errorf("%s: killed after %v, before its time", command, took)
		}
		if took > time.Minute {
			t.Errorf("%s: took %v", command, took)
		}
		if len(pids) != 1 {
			t.Fatalf("got pids %v", pids)
		}
		eventually(t, func() bool { return gone(pids[0]) })
	}
}

func TestExec_Cancelled_AllowsCleanup(t *testing.T) {
	dir := t.TempDir()
	end(t, `export done=`+quoting.Word(dir+"/done")+`; sh -c "trap 'sleep 0.2; echo tidy > \"\$done\"; exit' TERM; echo 1 > ready; while :; do sleep 0.05; done" >/dev/null 2>&1 & wait`, ExecOptions{KillAfter: 5 * time.Minute})
	if b, err := os.ReadFile(dir + "/done"); err != nil || string(b) != "tidy\n" {
		t.Errorf("what SIGTERM started did not come to its end: %q, %v", b, err)
	}
}

func TestExec_TaskEnds_LeavesNoProcess(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	// A background process that has closed its output does not delay the result.
	start := time.Now()
	got, err := run(t, "sleep 3600 >/dev/null 2>&1 & echo $! > "+quoting.Word(dir)+"/pid; echo fine", "", ExecOptions{KillAfter: 5 * time.Minute})
	if err != nil || got != "fine\n" || time.Since(start) > time.Minute {
		t.Errorf("got %q, %v after %v", got, err, time.Since(start))
	}
	b, _ := os.ReadFile(dir + "/pid")
	pid, _ := strconv.Atoi(strings.TrimSpace(string(b)))
	eventually(t, func() bool { return gone(pid) })

	// One that keeps the output open delays the result by at most KillAfter.
	got, err = run(t, "sleep 3600 & echo fine", "", ExecOptions{KillAfter: time.Second})
	if err != nil || got != "fine\n" {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err = run(t, "sleep 3600 & echo bad >&2; exit 4", "", ExecOptions{KillAfter: time.Second}); err == nil || err.Error() != "bad" {
		t.Errorf("got %v", err)
	}
}

func TestExec_EndedContext_DoesNotStart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Exec("touch "+quoting.Word(t.TempDir())+"/x", ExecOptions{})(ctx, worker.Task{}); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

func TestExec_LongStderr_LogIsBounded(t *testing.T) {
	var b bytes.Buffer
	log := slog.New(slog.NewTextHandler(&b, nil))
	if _, err := run(t, `echo one >&2; printf 'two\n\nthree' >&2`, "", ExecOptions{Log: log}); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"line=one", "line=two", "line=three", "task_id=t1", "function=f", "attempt=2"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("no %s in %s", want, &b)
		}
	}
	b.Reset()
	_, err := run(t, `yes 0123456789 | head -n 100000 >&2; echo last >&2; exit 1`, "", ExecOptions{Log: log, MaxLog: 100})
	if err == nil || err.Error() != "last" {
		t.Errorf("got %v, want the last line, logged or not", err)
	}
	if n := strings.Count(b.String(), "line=0123456789"); n != 10 || !strings.Contains(b.String(), "dropped_bytes=") {
		t.Errorf("%d lines are logged, want 10 and a word about the rest: %s", n, &b)
	}
	b.Reset()
	_, err = run(t, `head -c 1000000 /dev/zero | tr '\0' é >&2; exit 1`, "", ExecOptions{Log: log})
	if err == nil || len(err.Error()) > 4*maxLine || b.Len() > 10*maxLine {
		t.Errorf("a line without end becomes %d bytes of failure, %d of log", len(err.Error()), b.Len())
	}
}
