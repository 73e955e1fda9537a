package interop

import (
	"encoding/json"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

func TestHealthProbe_EachService_HasExitCode(t *testing.T) {
	t.Parallel()
	probe := testkit.Program(t, "grpc-health-probe")
	b := startBalancer(t, "--drain-timeout", "1m")
	for _, c := range []struct {
		what string
		args []string
		code int
	}{
		{"the balancer", []string{"-addr", b.address}, 0},
		{"its door for clients", []string{"-addr", b.address, "-service", "reparto.v1.TaskService"}, 0},
		{"its door for workers", []string{"-addr", b.address, "-service", "reparto.v1.WorkerService"}, 0},
		{"a service that is not there", []string{"-addr", b.address, "-service", "reparto.v1.Nothing"}, 3},
		{"an address without a balancer", []string{"-addr", testkit.FreePort(t)}, 2},
	} {
		all := append([]string{"-connect-timeout", "30s", "-rpc-timeout", "30s"}, c.args...)
		if c.code == 2 {
			all[1] = "200ms"
		}
		if out, code := run(t, exec.Command(probe, all...)); code != c.code {
			t.Errorf("%s: exit code %d, want %d: %s", c.what, code, c.code, out)
		}
	}
}

// TestGhz_EachSourceOfTheAPI_AllCallsSucceed: ghz gets the API by reflection, from the proto files, or from a descriptor
// set. All its calls succeed each time.
func TestGhz_EachSourceOfTheAPI_AllCallsSucceed(t *testing.T) {
	testkit.BeforeRelease(t)
	t.Parallel()
	ghz := testkit.Program(t, "ghz")
	b := startBalancer(t)
	startWorker(t, b)
	const text = `{"function":"sum","text":"{{.RequestNumber}},1"}`
	const frame = `[{"tasks":[{"number":1,"function":"sum","text":"1,2"},{"number":2,"function":"sum","text":"3,4"}]}]`
	proto := []string{"--proto", "../../../proto/reparto/v1/task.proto", "--import-paths", "../../../proto"}
	for _, c := range []struct {
		what, method, data string
		args               []string
	}{
		{"reflection", "Submit", text, nil},
		{"proto files", "Submit", text, proto},
		{"descriptors", "Submit", text, []string{"--protoset", descriptors(t)}},
		{"stream", "SubmitStream", frame, proto},
		{"Enqueue", "Enqueue", `{"tasks":[{"function":"sum","text":"1"}]}`, nil},
	} {
		t.Run(c.what, func(t *testing.T) {
			args := append(c.args, "--insecure", "--call", "reparto.v1.TaskService/"+c.method, "-d", c.data,
				"-n", "200", "-c", "8", "--connections", "2", "-t", "60s", "--connect-timeout", "60s", "-O", "json", b.address)
			cmd := exec.Command(ghz, args...)
			out, err := cmd.Output()
			if err != nil {
				t.Fatalf("%s: %v\n%s", cmd, err, out)
			}
			var report struct {
				Count  int            `json:"count"`
				Errors map[string]int `json:"errorDistribution"`
				Status map[string]int `json:"statusCodeDistribution"`
			}
			if err := json.Unmarshal(out, &report); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			if report.Count != 200 || report.Status["OK"] != 200 || len(report.Errors) != 0 {
				t.Errorf("%+v", report)
			}
		})
	}
}

// TestProtoc_PluginWithoutOptional_TakesTheContract: many code generators do not
// support proto3 `optional`, and protoc refuses to run them on a file that uses it. The
// parser in Debian's python3-grpc-tools even rejects such a file.
func TestProtoc_PluginWithoutOptional_TakesTheContract(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	protoc := testkit.Program(t, "protoc")
	protos, err := filepath.Glob("../../../proto/reparto/v1/*.proto")
	if err != nil || len(protos) == 0 {
		t.Fatalf("no protos: %v", err)
	}
	// The empty answer declares no features and generates no files.
	plugin := filepath.Join(t.TempDir(), "protoc-gen-old")
	if err := os.WriteFile(plugin, []byte("#!/bin/sh\ncat >/dev/null\n"), 0o700); err != nil {
		t.Fatal(err)
	}
	args := []string{"-I", "../../../proto", "--plugin", plugin, "--old_out", t.TempDir()}
	if out, code := run(t, exec.Command(protoc, append(args, protos...)...)); code != 0 {
		t.Errorf("protoc: exit code %d: %s", code, out)
	}
}

// descriptors compiles the API into a descriptor file with buf.
func descriptors(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "reparto.binpb")
	if out, code := run(t, exec.Command(testkit.Program(t, "buf"), "build", "../../..", "--as-file-descriptor-set", "-o", path)); code != 0 {
		t.Fatalf("buf build: exit code %d\n%s", code, out)
	}
	return path
}

// bufCurl returns a command that calls a method with the messages on its standard
// input.
func bufCurl(buf string, b *balancer, method string, args ...string) *exec.Cmd {
	args = append([]string{"curl", "--protocol", "grpc", "--http2-prior-knowledge", "-d", "@-"}, args...)
	return exec.Command(buf, append(args, "http://"+b.address+"/reparto.v1."+method)...)
}

// TestBufCurl_EachSourceOfTheAPI_MakesCalls: buf curl gets the API by reflection or from the proto files.
func TestBufCurl_EachSourceOfTheAPI_MakesCalls(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	buf := testkit.Program(t, "buf")
	b := startBalancer(t)
	startWorker(t, b)
	curl := func(method, data string, args ...string) (string, int) {
		t.Helper()
		cmd := bufCurl(buf, b, method, args...)
		cmd.Stdin = strings.NewReader(data)
		out, code := run(t, cmd)
		return strings.NewReplacer(" ", "", "\n", "").Replace(out), code
	}
	for _, c := range []struct {
		what, method, data string
		args               []string
		code               int
		want               []string
	}{
		{"a result", "TaskService/Submit", `{"function":"sum","text":"1,2,3"}`, nil, 0, []string{`"text":"6"`}},
		{"a result, by the proto files", "TaskService/Submit", `{"function":"sum","text":"1,2,3"}`, []string{"--schema", "../../.."}, 0, []string{`"text":"6"`}},
		{"an error", "TaskService/Submit", `{"function":"no good"}`, nil, 24, []string{`"code":"invalid_argument"`, `"type":"google.rpc.ErrorInfo"`, `"type":"google.rpc.BadRequest"`}},
		{"a stream", "TaskService/SubmitStream", `{"tasks":[{"number":7,"function":"sum","text":"1,2"},{"number":8,"function":"sum","text":"3,4"}]}`, nil, 0,
			[]string{`"maxPayloadBytes"`, `"number":"7"`, `"text":"3"`, `"number":"8"`, `"text":"7"`}},
		{"the state", "AdminService/ListFunctions", `{}`, nil, 0, []string{`"name":"sum"`}},
	} {
		t.Run(c.what, func(t *testing.T) {
			out, code := curl(c.method, c.data, c.args...)
			if code != c.code {
				t.Errorf("exit code %d, want %d: %s", code, c.code, out)
			}
			for _, part := range c.want {
				if !strings.Contains(out, part) {
					t.Errorf("no %s in %s", part, out)
				}
			}
		})
	}
}

// TestBufCurl_Worker: a worker that is controlled by hand registers, gets a task,
// answers it and leaves.
func TestBufCurl_Worker(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	buf := testkit.Program(t, "buf")
	b := startBalancer(t)
	cmd := bufCurl(buf, b, "WorkerService/Work")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	w := testkit.Start(t, cmd)
	say := func(frame string) {
		t.Helper()
		if _, err := io.WriteString(stdin, frame+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	say(`{"register":{"workerId":"by-hand","functions":["f"],"slots":1}}`)
	w.WaitLine(`"acknowledgesResults": true`)
	submit := bufCurl(buf, b, "TaskService/Submit")
	submit.Stdin = strings.NewReader(`{"function":"f","text":"in"}`)
	client := testkit.Start(t, submit)
	token := w.WaitLine(`"token": "(\d+)"`)[1]
	say(`{"taskResults":[{"token":"` + token + `","attempt":1,"result":"b3V0"}]}`) // "out" in Base64
	w.WaitLine(`"ackedTokens"`)
	say(`{"drain":{}}`)
	w.WaitLine(`"drain": {`)
	stdin.Close()
	if code := w.Exit(); code != 0 {
		t.Errorf("the worker: exit code %d", code)
	}
	if code := client.Exit(); code != 0 || client.Count(`"text": "out"`) != 1 {
		t.Errorf("the client: exit code %d", code)
	}
}
