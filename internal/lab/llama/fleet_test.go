package llama

import (
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
)

const clients = 20

// node returns the command for a program of testdata that imports packages of internal/tools/pinned/sessions.
func node(t *testing.T, program string, args ...string) *exec.Cmd {
	t.Helper()
	packages := os.Getenv("REPARTO_TEST_SESSIONS")
	if packages == "" {
		testkit.Missing(t, "express", errors.New("REPARTO_TEST_SESSIONS is not set: run .ci/llama"))
	}
	// Node looks for packages beside the program's file.
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("testdata")); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(filepath.Join(packages, "node_modules"), filepath.Join(dir, "node_modules")); err != nil {
		t.Fatal(err)
	}
	return exec.Command(testkit.Program(t, "node"), append([]string{filepath.Join(dir, program)}, args...)...)
}

// fleet is three servers of one application, named a, b and c, and their clients.
type fleet struct {
	t       *testing.T
	app     application
	grpc    string // the balancer's address; empty if the clients connect directly
	servers map[string]*server

	visitors *testkit.Process
	commands io.Writer // the standard input of visitors
	rounds   int       // how many rounds of visits have ended
}

// startDirect starts a fleet in which each client has the address of one server. It returns after the first visits.
func startDirect(t *testing.T, app application) *fleet {
	f := &fleet{t: t, app: app, servers: map[string]*server{}}
	var urls []string
	for _, name := range []string{"a", "b", "c"} {
		f.startServer(name, testkit.FreePort(t))
		urls = append(urls, "http://"+f.servers[name].address)
	}
	f.startVisitors(urls...)
	return f
}

// startForwarded is like startDirect, but all clients have one address at a balancer.
func startForwarded(t *testing.T, app application) *fleet {
	balancer, grpc := testkit.StartBalancer(t, binaries.Path(t, "balancer"))
	f := &fleet{t: t, app: app, grpc: grpc, servers: map[string]*server{}}
	for _, name := range []string{"a", "b", "c"} {
		f.startServer(name, testkit.FreePort(t))
		f.startWorker(name)
	}
	f.startVisitors("http://" + balancer.WaitLine(`listening for HTTP.*address=(\S+)`)[1] + "/http/app")
	return f
}

func (f *fleet) isDirect() bool { return f.grpc == "" }

func (f *fleet) startServer(name, address string) {
	_, port, _ := net.SplitHostPort(address)
	one := &server{address: address}
	if strings.HasSuffix(f.app.server, ".py") {
		one.process = python(f.t, f.app.server, port, name)
	} else {
		one.process = testkit.Start(f.t, node(f.t, f.app.server, port, name))
	}
	one.process.WaitLine("running on")
	f.servers[name] = one
}

// startWorker starts the worker of a server, with the server's name as its ID. It has slots for all clients, each with
// three open requests.
func (f *fleet) startWorker(name string) {
	one := f.servers[name]
	flags := []string{
		"--balancer", f.grpc, "--id", name, "--forward", "app=http://" + one.address,
		"--slots", strconv.Itoa(3 * clients), "--drain-timeout", "100ms",
	}
	one.worker = testkit.Start(f.t, exec.Command(binaries.Path(f.t, "worker"), append(flags, f.app.flags...)...))
	one.worker.WaitLine("registered")
}

// stopWorker stops the worker of a server as a deploy does, and returns when it has ended.
func (f *fleet) stopWorker(name string) {
	one := f.servers[name]
	if f.app.endsWithConnection {
		// A session would outlive a worker that stops between two polls.
		testkit.Eventually(f.t, "each client waits at its server", func() bool { return one.isSettled(f.t) })
	}
	one.worker.Signal(syscall.SIGTERM)
	one.worker.Exit()
}

// isSettled asks testdata/chat.mjs whether each of its clients has a connection open.
func (one *server) isSettled(t *testing.T) bool {
	t.Helper()
	req, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+one.address, nil)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	return resp.StatusCode == http.StatusOK
}

func (f *fleet) startVisitors(urls ...string) {
	cmd := node(f.t, "visitors.mjs", f.app.client, strconv.Itoa(clients), strings.Join(urls, ","))
	commands, err := cmd.StdinPipe()
	if err != nil {
		f.t.Fatal(err)
	}
	f.visitors, f.commands = testkit.Start(f.t, cmd), commands
	f.awaitRound()
}

// visit makes each client of these servers visit once more, and waits for the answers.
func (f *fleet) visit(servers ...string) {
	f.t.Helper()
	if _, err := fmt.Fprintln(f.commands, strings.Join(servers, " ")); err != nil {
		f.t.Fatal(err)
	}
	f.awaitRound()
}

func (f *fleet) awaitRound() {
	f.t.Helper()
	f.rounds++
	f.visitors.WaitLines(f.rounds, "^done$")
}

var visitLine = regexp.MustCompile(`(?m)^client (\d+) at (\w+): (.*)$`)

// answers returns what the clients were answered, in a form that does not depend on which server a new session gets.
// It lists the different histories of the clients that began at each server. A history marks a change of the server
// within one session with "moved".
func (f *fleet) answers() string {
	histories, lastServer := map[string]string{}, map[string]string{}
	for _, line := range visitLine.FindAllStringSubmatch(f.visitors.Stdout(), -1) {
		client, server, answer := line[1], line[2], line[3]
		switch {
		case lastServer[client] == "":
			histories[client] = "a client of " + server + ":\n"
		case lastServer[client] != server && !strings.HasPrefix(answer, "new "):
			answer = "moved " + answer
		}
		histories[client] += "  " + answer + "\n"
		lastServer[client] = server
	}
	return strings.Join(slices.Compact(slices.Sorted(maps.Values(histories))), "")
}
