// Package llama serves llama.cpp, FastAPI, MCP servers, Socket.IO and express-session to their clients, through the
// balancer and workers with --forward. .ci/llama installs them all, and runs the tests.
package llama

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "worker"}}

func TestMain(m *testing.M) {
	code := m.Run()
	binaries.Remove()
	os.Exit(code)
}

// The keys of the caller and of the workers at the balancer, and that of the servers.
const callerKey, workerKey, serverKey = "key-of-the-caller", "key-of-the-workers", "key-of-the-servers"

// site is a balancer with its servers.
type site struct {
	t        *testing.T
	sdk      string // the directory in which the SDK is installed
	dir      string
	grpc     string
	url      string
	byAlias  map[string]*server
	llamaBin string
}

// server is a llama-server with one slot, and its worker.
type server struct {
	address         string
	process, worker *testkit.Process
}

func newSite(t *testing.T) *site {
	s := &site{t: t, sdk: os.Getenv("REPARTO_TEST_OPENAI"), dir: t.TempDir(), byAlias: map[string]*server{}}
	if s.sdk == "" {
		testkit.Missing(t, "openai", errors.New("REPARTO_TEST_OPENAI is not set: run .ci/llama"))
	}
	s.llamaBin = testkit.Program(t, "llama-server")
	auth := fmt.Sprintf(`principals:
  - {name: app, tokens: ["sha256:%x"], submit: [/http/llm]}
  - {name: gpu, tokens: ["sha256:%x"], work: [/http/llm]}
`, sha256.Sum256([]byte(callerKey)), sha256.Sum256([]byte(workerKey)))
	files := map[string]string{"auth.yaml": auth, "worker.token": workerKey, "server.token": serverKey, "model.gguf": string(randomModel())}
	for name, content := range files {
		if err := os.WriteFile(s.file(name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	balancer, grpc := testkit.StartBalancer(t, binaries.Path(t, "balancer"), "--auth", s.file("auth.yaml"))
	s.grpc, s.url = grpc, "http://"+balancer.WaitLine(`listening for HTTP.*address=(\S+)`)[1]+"/http/llm"
	return s
}

func (s *site) file(name string) string { return filepath.Join(s.dir, name) }

// addServer starts a worker, and only then its server, whose model is named alias.
func (s *site) addServer(alias string) {
	one := &server{address: testkit.FreePort(s.t)}
	s.byAlias[alias] = one
	one.worker = testkit.Start(s.t, exec.Command(binaries.Path(s.t, "worker"), "--balancer", s.grpc, "--token-file", s.file("worker.token"),
		"--forward", "llm=http://"+one.address+"/v1", "--forward-token-file", s.file("server.token")))
	one.worker.WaitLine("the server is not ready")
	s.startProcess(alias)
	one.worker.WaitLine("registered")
}

func (s *site) startProcess(alias string) {
	one := s.byAlias[alias]
	host, port, _ := net.SplitHostPort(one.address)
	one.process = testkit.Start(s.t, exec.Command(s.llamaBin, "--model", s.file("model.gguf"), "--alias", alias, "--offline",
		"--host", host, "--port", port, "--api-key-file", s.file("server.token"), "--chat-template", "chatml",
		"--parallel", "1", "--threads", "1", "--ctx-size", fmt.Sprint(contextSize)))
}

// start runs an action of testdata/client.mjs.
func (s *site) start(url, key, action string) *testkit.Process {
	s.t.Helper()
	script, err := os.ReadFile("testdata/client.mjs")
	if err != nil {
		s.t.Fatal(err)
	}
	cmd := exec.Command(testkit.Program(s.t, "node"), "--input-type=module", "--eval", string(script), url, key, action)
	cmd.Dir = s.sdk
	return testkit.Start(s.t, cmd)
}

// output is like start, and returns what the action has printed.
func (s *site) output(url, key, action string) string {
	s.t.Helper()
	p := s.start(url, key, action)
	p.Exit()
	return strings.TrimSpace(p.Stdout())
}

// isIdle asks the server itself whether it has stopped computing.
func (one *server) isIdle(t *testing.T) bool {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+one.address+"/slots", nil)
	req.Header.Set("Authorization", "Bearer "+serverKey)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	slots, _ := io.ReadAll(resp.Body)
	return strings.Contains(string(slots), `"is_processing":false`)
}

func TestOpenAI_OneServer_GetsWhatTheServerSays(t *testing.T) {
	s := newSite(t)
	s.addServer("one")
	if got := s.output(s.url, callerKey, "models"); got != "one" {
		t.Errorf("the models are %q", got)
	}
	want := s.output("http://"+s.byAlias["one"].address+"/v1", serverKey, "complete")
	if n := len(strings.Fields(want)); n != 200 {
		t.Fatalf("the server itself says %d words: %s", n, want)
	}
	for _, action := range []string{"complete", "stream"} {
		if got := s.output(s.url, callerKey, action); got != want {
			t.Errorf("%s gives\n%s\nand the server itself\n%s", action, got, want)
		}
	}
	if got := s.output(s.url+"2", callerKey, "models"); !strings.Contains(got, "403") || !strings.Contains(got, "/http/llm2") {
		t.Errorf("for another name, the SDK reports %q", got)
	}
}

func TestOpenAI_CallerLeaves_ServerStopsComputing(t *testing.T) {
	s := newSite(t)
	s.addServer("one")
	one := s.byAlias["one"]
	if got := s.output(s.url, callerKey, "leave"); got != "one" {
		t.Fatalf("the client has printed %q", got)
	}
	one.process.WaitLine("cancel task")
	testkit.Eventually(t, "the server is idle", func() bool { return one.isIdle(t) })
	if got := s.output(s.url, callerKey, "models"); got != "one" {
		t.Errorf("the next request gives %q", got)
	}
}

func TestOpenAI_OneOfTwoServersIsKilled_OnlyItsAnswerFails(t *testing.T) {
	s := newSite(t)
	s.addServer("one")
	s.addServer("two")
	lucky := s.start(s.url, callerKey, "follow")
	survivor := lucky.WaitLine(`chunk of (\w+)`)[1]
	unlucky := s.start(s.url, callerKey, "follow")
	victim := unlucky.WaitLine(`chunk of (\w+)`)[1]
	s.byAlias[victim].process.Kill()
	if code := unlucky.Exit(); code != 1 || unlucky.Count("^error: ") != 1 {
		t.Errorf("the client of the killed server has ended with %d, and without an error", code)
	}
	lucky.WaitLines(lucky.Count("chunk of")+100, "chunk of "+survivor)
	lucky.Kill()

	for range 3 { // one of them may find the port closed
		if got := s.output(s.url, callerKey, "models"); got != survivor {
			t.Errorf("after the kill, the models are %q", got)
		}
	}
	s.startProcess(victim)
	s.byAlias[victim].worker.WaitLines(2, "the server is ready")
	testkit.Eventually(t, "the restarted server answers", func() bool { return s.output(s.url, callerKey, "models") == victim })
}
