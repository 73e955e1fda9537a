package proxies

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
)

// startCaddy starts Caddy with the shipped configuration in front of a balancer, until
// the test ends. It returns the addresses for clients and workers.
func startCaddy(t *testing.T, balancer string) (clients, workers string) {
	t.Helper()
	p := runCaddy(t, balancer, balancer, shipped(t, "caddy", storeEach))
	return p.address, p.direct[0]
}

// caddyProgram returns the path of a Caddy that is new enough for the shipped files. That of Debian 12 is not.
func caddyProgram(t *testing.T) string {
	t.Helper()
	path := testkit.Program(t, "caddy")
	version, err := exec.Command(path, "version").Output()
	if err != nil || regexp.MustCompile(`^v?2\.(\d|10)\.`).Match(version) {
		testkit.Missing(t, "caddy", errors.Join(fmt.Errorf("its version is %q: install 2.11.2 or later", version), err))
	}
	return path
}

func runCaddy(t *testing.T, balancer1, balancer2, text string) *proxy {
	t.Helper()
	clients, workers, web := testkit.FreePort(t), testkit.FreePort(t), testkit.FreePort(t)
	for _, change := range [][2]string{
		{"{\n\tservers {\n", "{\n\tadmin off\n\tdefault_bind 127.0.0.1\n\tauto_https off\n\tservers {\n"},
		{"http://:9090 ", "http://" + clients + " "}, {"http://:9091 ", "http://" + workers + " "}, {"http://:9092 ", "http://" + testkit.FreePort(t) + " "},
		{"10.0.0.11:9090", balancer1}, {"10.0.0.12:9090", balancer2},
		{"http://:8080 ", "http://" + web + " "}, {"10.0.0.11:8080", webOf(t, balancer1)}, {"10.0.0.12:8080", webOf(t, balancer2)},
	} {
		if !strings.Contains(text, change[0]) {
			t.Fatalf("deploy/caddy/Caddyfile has no %q any more: change the test with it", change[0])
		}
		text = strings.ReplaceAll(text, change[0], change[1])
	}
	dir := t.TempDir()
	config := filepath.Join(dir, "Caddyfile")
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(caddyProgram(t), "run", "--config", config, "--adapter", "caddyfile")
	cmd.Env = append(os.Environ(), "HOME="+dir)
	p := &proxy{t: t, program: "caddy", address: clients, web: web, direct: [2]string{workers}, running: testkit.Start(t, cmd)}
	for _, address := range []string{clients, workers, web} {
		testkit.Eventually(t, "Caddy listens", func() bool {
			c, err := net.DialTimeout("tcp", address, time.Second)
			if err == nil {
				c.Close()
			}
			return err == nil
		})
	}
	return p
}

func TestCaddy_AllCalls_Pass(t *testing.T) {
	testkit.Program(t, "caddy")
	t.Parallel()
	b := startBalancer(t, dispatch.Options{})
	clients, workers := startCaddy(t, b)
	allKindsOfCallsPass(t, clients, workers)
}

// TestCaddy_Heartbeats_Pass: heartbeats pass in both directions, so neither side
// considers the other dead.
func TestCaddy_Heartbeats_Pass(t *testing.T) {
	testkit.Long(t)
	testkit.Program(t, "caddy")
	t.Parallel()
	const heartbeat = time.Second
	b := startBalancer(t, dispatch.Options{Heartbeat: heartbeat})
	clients, workers := startCaddy(t, b)
	w, c := startCrew(t, workers), dialSDK(t, clients)
	held := submit(t, c, client.Task{Function: "hold", Payload: []byte("held")})
	testkit.Receive(t, "the task runs", w.began)
	select {
	case r := <-held:
		t.Fatalf("it ended before: %q, %v", r.out.Result, r.err)
	case <-time.After(4 * heartbeat): // longer than the timeout of a silent peer
	}
	close(w.letGo)
	if r := testkit.Receive(t, "the outcome", held); r.err != nil || string(r.out.Result) != "held" {
		t.Errorf("%q, %v", r.out.Result, r.err)
	}
}
