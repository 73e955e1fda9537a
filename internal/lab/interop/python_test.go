package interop

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
)

// python returns a Python interpreter with grpcio and protobuf, after protoc has
// generated the messages. Debian's interpreter comes first, because another one in the
// path may not find Debian's packages.
var python = sync.OnceValues(func() (string, error) {
	var interpreter string
	var problems []error
	for _, path := range []string{"/usr/bin/python3", "python3"} {
		out, err := exec.Command(path, "-c", "import grpc, google.protobuf").CombinedOutput()
		if err == nil {
			interpreter = path
			break
		}
		problems = append(problems, fmt.Errorf("%s: %w: %s", path, err, lastLine(out)))
	}
	if interpreter == "" {
		return "", errors.Join(problems...)
	}
	out, err := exec.Command("protoc", "-I", "../../../proto", "-I", "testdata", "--python_out", dir,
		"reparto/v1/task.proto", "reparto/v1/payload.proto", "reparto/v1/worker.proto", "reparto/v1/admin.proto", "reparto/v1/reason.proto", "error_details.proto").CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("protoc: %w\n%s", err, out)
	}
	return interpreter, nil
})

func lastLine(b []byte) string {
	lines := strings.Split(strings.TrimSpace(string(b)), "\n")
	return lines[len(lines)-1]
}

func needPython(t *testing.T) string {
	t.Helper()
	interpreter, err := python()
	if err != nil {
		testkit.Missing(t, "grpcio", err)
	}
	return interpreter
}

// script returns a command that runs a file in testdata.
func script(t *testing.T, file string, args ...string) *exec.Cmd {
	t.Helper()
	cmd := exec.Command(needPython(t), append([]string{filepath.Join("testdata", file)}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+dir, "PYTHONDONTWRITEBYTECODE=1")
	return cmd
}

// startPythonWorker returns a registered worker and the prefix of its gate files. A
// task of the function hold ends once a file with this prefix and its payload as the
// rest of the name exists.
func startPythonWorker(t *testing.T, b *balancer) (w *testkit.Process, gate string) {
	t.Helper()
	gate = filepath.Join(t.TempDir(), "gate-")
	w = testkit.Start(t, script(t, "worker.py", "--balancer", b.address, "--id", "stranger", "--gate", gate))
	w.WaitLine("registered stranger")
	return w, gate
}

func openGate(t *testing.T, gate, payload string) {
	t.Helper()
	if err := os.WriteFile(gate+payload, nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

// ask runs the client and returns the object that it prints.
func ask(t *testing.T, b *balancer, args ...string) map[string]any {
	t.Helper()
	p := startClient(t, b, args...)
	p.Exit()
	return answer(t, p)
}

func startClient(t *testing.T, b *balancer, args ...string) *testkit.Process {
	t.Helper()
	return testkit.Start(t, script(t, "client.py", append([]string{b.address}, args...)...))
}

// answer parses the last line of a client's output.
func answer(t *testing.T, p *testkit.Process) map[string]any {
	t.Helper()
	var object map[string]any
	if err := json.Unmarshal([]byte(lastLine([]byte(p.Output()))), &object); err != nil {
		t.Fatalf("%s: %v\n%s", p.Cmd, err, p.Output())
	}
	return object
}

// check compares fields of an object with wanted values in JSON.
func check(t *testing.T, what string, got map[string]any, want map[string]string) {
	t.Helper()
	for field, value := range want {
		if found, _ := json.Marshal(got[field]); string(found) != value {
			t.Errorf("%s: %s is %s, want %s; all: %v", what, field, found, value, got)
		}
	}
}

func TestPython_ResultsAndErrors(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t)
	w, _ := startPythonWorker(t, b)
	for _, c := range []struct {
		args string
		want map[string]string
	}{
		{"submit sum 1,2,3", map[string]string{"text": `"6"`, "attempt": "1", "worker_id": `"stranger"`}},
		{"submit echo é", map[string]string{"text": `"é"`}},
		{"submit sum x", map[string]string{"failure": `"HANDLER_ERROR"`}},
		{"submit fail x", map[string]string{"failure": `"OUT_OF_PAPER"`, "message": `"the tray is empty"`, "attempt": "2"}},
		{"stream 2000", map[string]string{"done": "2000", "wrong": "[]", "again": "0"}},
		{"enqueue sum 1 2", map[string]string{"ids": `["1","2"]`, "existed": "[false,false]", "errors": "[]"}},
		{"enqueue sum 2 3", map[string]string{"ids": `["2","3"]`, "existed": "[true,false]", "errors": "[]"}},
		{"wait 1 3", map[string]string{
			"1": `{"attempts":1,"failure":"","result":"1","state":"TASK_STATE_SUCCEEDED"}`,
			"3": `{"attempts":1,"failure":"","result":"3","state":"TASK_STATE_SUCCEEDED"}`,
		}},
	} {
		check(t, c.args, ask(t, b, strings.Fields(c.args)...), c.want)
	}
	for _, c := range []struct {
		args string
		want map[string]string
	}{
		{"submit bad/name! 1", map[string]string{"code": `"INVALID_ARGUMENT"`, "reason": `"FUNCTION"`, "domain": `"reparto"`, "fields": `["function"]`}},
		{"submit nobody 1 --fail-fast", map[string]string{"code": `"UNAVAILABLE"`, "reason": `"NO_WORKER"`, "retry_after": "0.5"}},
		{"submit hold x --timeout 0.2", map[string]string{"code": `"DEADLINE_EXCEEDED"`, "reason": `"TASK_EXPIRED"`}},
		{"wait unknown", map[string]string{"code": `"NOT_FOUND"`, "reason": `"TASK_NOT_FOUND"`}},
	} {
		failed, ok := ask(t, b, strings.Fields(c.args)...)["error"].(map[string]any)
		if !ok {
			t.Errorf("%s: no error", c.args)
		}
		check(t, c.args, failed, c.want)
	}
	w.Signal(syscall.SIGTERM)
	if code := w.Exit(); code != 0 || w.Count("^left") != 1 {
		t.Errorf("the worker did not leave in order: exit code %d", code)
	}
}

// TestPythonClient_Killed_TaskIsCancelled: the worker is notified that the client has
// gone.
func TestPythonClient_Killed_TaskIsCancelled(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t)
	w, _ := startPythonWorker(t, b)
	c := startClient(t, b, "submit", "hold", "x", "--id", "orphan")
	w.WaitLine("began orphan hold 1")
	c.Kill()
	w.WaitLine("cancelled orphan CLIENT_GONE")
}

// TestPython_BalancerKilled_NothingRunsTwice: one task ends while the balancer is down,
// another after its restart. Each runs once, and clients get both results.
func TestPython_BalancerKilled_NothingRunsTwice(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t, "--store", "file:"+t.TempDir(), "--claim-window", "1m")
	w, gate := startPythonWorker(t, b)
	check(t, "enqueue", ask(t, b, "enqueue", "hold", "early", "late"), map[string]string{"errors": "[]"})
	w.WaitLine("began early hold 1")
	w.WaitLine("began late hold 1")
	waiting := startClient(t, b, "wait", "early", "late")
	const tasks = "4000"
	streaming := startClient(t, b, "stream", tasks, "--progress")
	streaming.WaitLine("^half")

	b.Kill()
	w.WaitLine("^broken UNAVAILABLE")
	openGate(t, gate, "early")
	b.start(t)
	w.WaitLines(2, "registered stranger")
	openGate(t, gate, "late")

	if code := waiting.Exit(); code != 0 {
		t.Errorf("the client that waits: exit code %d", code)
	}
	for _, id := range []string{"early", "late"} {
		check(t, "wait", answer(t, waiting), map[string]string{
			id: fmt.Sprintf(`{"attempts":1,"failure":"","result":%q,"state":"TASK_STATE_SUCCEEDED"}`, id),
		})
		if n := w.Count("^began " + id); n != 1 {
			t.Errorf("%s ran %d times", id, n)
		}
	}
	streaming.Exit()
	check(t, "stream", answer(t, streaming), map[string]string{"done": tasks, "wrong": "[]"})
	w.Signal(syscall.SIGTERM)
	if code := w.Exit(); code != 0 {
		t.Errorf("the worker did not leave in order: exit code %d", code)
	}
}

// TestPython_PayloadAtTheLimit: the largest payload passes in both directions and by
// every call. By default, the Python library accepts only messages up to 4 MiB.
func TestPython_PayloadAtTheLimit(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := startBalancer(t)
	startPythonWorker(t, b)
	check(t, "limit", ask(t, b, "limit"), map[string]string{
		"submit": "true", "same limit": "true", "stream 0": "true", "stream 1": "true", "stream 2": "true",
		"wait": "true", "get": "true", "above": `"PAYLOAD_TOO_LARGE"`,
	})
}
