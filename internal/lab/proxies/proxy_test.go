package proxies

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"reparto/internal/test/testkit"
)

// proxy is HAProxy or Nginx with the shipped configuration.
type proxy struct {
	t       *testing.T
	program string
	dir     string
	config  string    // path of the configuration file
	address string    // for clients
	web     string    // for browsers
	direct  [2]string // for workers, one for each balancer
	running *testkit.Process
}

// programs are the proxies with which each runs a test.
var programs = []string{"haproxy", "nginx"}

// each runs a test with each of programs, in parallel with other tests.
func each(t *testing.T, test func(t *testing.T, program string)) {
	t.Parallel()
	for _, program := range programs {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testkit.Program(t, program)
			test(t, program)
		})
	}
}

// places returns the replacements that every test needs in a configuration, as pairs of
// old and new: users, paths, ports and the balancers' addresses. Each old string must
// exist, so that a change of the file can't go unnoticed here.
func (p *proxy) places(balancer1, balancer2 string) []string {
	if p.program == "haproxy" {
		return []string{
			"    log /dev/log local0\n", "", "    log global\n", "",
			"    chroot /var/lib/haproxy\n", "", "    user haproxy\n", "", "    group haproxy\n", "",
			"/run/haproxy/admin.sock", filepath.Join(p.dir, "admin.sock"),
			" bind :9090 ", " bind " + p.address + " ", " bind :9091 ", " bind " + p.direct[0] + " ", " bind :9092 ", " bind " + p.direct[1] + " ",
			"10.0.0.11:9090", balancer1, "10.0.0.12:9090", balancer2,
			" bind :8080", " bind " + p.web, "10.0.0.11:8080", webOf(p.t, balancer1), "10.0.0.12:8080", webOf(p.t, balancer2),
			" 127.0.0.1:8079 ", " " + testkit.FreePort(p.t) + " ", " 127.0.0.1:8078 ", " " + testkit.FreePort(p.t) + " ",
			// Check more often, but give a busy machine as much time for the answer.
			"inter 1s", "inter 100ms", "    timeout connect 2s\n", "    timeout connect 2s\n    timeout check 1s\n",
		}
	}
	return []string{
		"user www-data;\n", "daemon off;\n", "worker_processes auto;", "worker_processes 1;",
		"pid /run/nginx.pid;", "pid " + p.dir + "/nginx.pid;",
		"error_log /var/log/nginx/error.log;", "error_log stderr notice;", "access_log /var/log/nginx/reparto.log;", "access_log off;",
		"worker_rlimit_nofile 40000;", "", "worker_connections 20000;", "worker_connections 500;",
		"http {\n", "http {\n    client_body_temp_path " + p.dir + "/body;\n    proxy_temp_path " + p.dir + "/proxy;\n    fastcgi_temp_path " +
			p.dir + "/fastcgi;\n    uwsgi_temp_path " + p.dir + "/uwsgi;\n    scgi_temp_path " + p.dir + "/scgi;\n",
		" listen 9090 ", " listen " + p.address + " ", " listen 9091 ", " listen " + p.direct[0] + " ",
		" listen 9092 ", " listen " + p.direct[1] + " ",
		"10.0.0.11:9090", balancer1, "10.0.0.12:9090", balancer2,
		" listen 8080", " listen " + p.web, "10.0.0.11:8080", webOf(p.t, balancer1), "10.0.0.12:8080", webOf(p.t, balancer2),
	}
}

// webs has the HTTP addresses of balancers, by their gRPC addresses.
var webs sync.Map

// webOf returns the HTTP address of a balancer, or one where nothing listens.
func webOf(t *testing.T, balancer string) string {
	if web, ok := webs.Load(balancer); ok {
		return web.(string)
	}
	return testkit.FreePort(t)
}

// short makes the proxies cut streams that are idle for a second.
var short = map[string][]string{
	"haproxy": {"timeout client 1h", "timeout client 1s", "timeout server 1h", "timeout server 1s"},
	"nginx":   {"grpc_read_timeout 1h;", "grpc_read_timeout 1s;", "client_body_timeout 1h;", "client_body_timeout 1s;"},
}

// unhurried makes the proxies cut streams that are idle for 4 s. Even on a busy
// machine, heartbeats at intervals of a second prevent that.
func unhurried(program string) (limits []string) {
	for _, l := range short[program] {
		limits = append(limits, strings.ReplaceAll(l, " 1s", " 4s"))
	}
	return limits
}

// hurried limits how long connections survive a reload.
func hurried(after string) map[string][]string {
	return map[string][]string{
		"haproxy": {"hard-stop-after 1h", "hard-stop-after " + after},
		"nginx":   {"worker_shutdown_timeout 1h;", "worker_shutdown_timeout " + after + ";"},
	}
}

// startProxy starts a proxy in front of two balancers, until the test ends. more holds
// further changes to the configuration, as pairs of old and new.
func startProxy(t *testing.T, program, balancer1, balancer2 string, more ...string) *proxy {
	t.Helper()
	return startConfigured(t, program, balancer1, balancer2, shipped(t, program, storeEach), more...)
}

// speakTLS enables TLS in a configuration, as described in its first lines.
func speakTLS(text string) string { return enable(text, "tls") }

// enable replaces each line above a line that begins with # and the mark.
func enable(text, mark string) string {
	var lines []string
	for line := range strings.Lines(text) {
		if added, ok := strings.CutPrefix(strings.TrimSpace(line), "#"+mark+"+ "); ok {
			lines = append(lines, added+"\n")
		} else if other, ok := strings.CutPrefix(strings.TrimSpace(line), "#"+mark+" "); ok {
			lines[len(lines)-1] = "        " + other + "\n"
		} else {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}

func startConfigured(t *testing.T, program, balancer1, balancer2, text string, more ...string) *proxy {
	t.Helper()
	p := &proxy{t: t, program: program, dir: testkit.SocketDir(t), address: testkit.FreePort(t), web: testkit.FreePort(t), direct: [2]string{testkit.FreePort(t), testkit.FreePort(t)}}
	file := configurations[program][storeEach]
	change := append(more, p.places(balancer1, balancer2)...)
	for i := 0; i < len(change); i += 2 {
		if !strings.Contains(text, change[i]) {
			t.Fatalf("deploy/%s/%s has no %q any more: change the test with it", program, file, change[i])
		}
		text = strings.ReplaceAll(text, change[i], change[i+1])
	}
	p.config = filepath.Join(p.dir, file)
	if err := os.WriteFile(p.config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	p.start()
	return p
}

// start runs the proxy and waits until it listens.
func (p *proxy) start(args ...string) {
	p.t.Helper()
	all := append([]string{"-db", "-f", p.config}, args...)
	ready := "" // HAProxy prints nothing when it is ready
	if p.program == "nginx" {
		all, ready = []string{"-e", "stderr", "-p", p.dir, "-c", p.config}, "start worker processes"
	}
	p.running = testkit.Start(p.t, exec.Command(testkit.Program(p.t, p.program), all...))
	if ready != "" {
		p.running.WaitLine(ready)
		return
	}
	testkit.Eventually(p.t, "HAProxy serves", func() bool { return p.asks("show info") != "" })
}

// reload reloads the configuration as the system service does. It returns the old
// process, which continues to serve the open streams.
func (p *proxy) reload() (old *testkit.Process) {
	p.t.Helper()
	old = p.running
	if p.program == "nginx" {
		old.Signal(syscall.SIGHUP)
		old.WaitLine("gracefully shutting down")
		return old
	}
	p.start("-sf", fmt.Sprint(old.Cmd.Process.Pid))
	old.WaitLine("(?i)stopp") // it no longer listens
	return old
}

// kill kills the proxy with its children, like a machine that fails.
func (p *proxy) kill() {
	p.t.Helper()
	p.running.Kill()
}

// asks sends a command to HAProxy's socket and returns the answer, or "" if there is
// none.
func (p *proxy) asks(question string) string {
	conn, err := net.DialTimeout("unix", filepath.Join(p.dir, "admin.sock"), time.Second)
	if err != nil {
		return ""
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := io.WriteString(conn, question+"\n"); err != nil {
		return ""
	}
	answer, _ := io.ReadAll(conn)
	return string(answer)
}

// shows returns a condition: HAProxy reports the state of a balancer as "UP", "DOWN", or as
// the result of a check, such as "L7OK".
func (p *proxy) shows(balancer, state string) func() bool {
	return func() bool {
		for line := range strings.Lines(p.asks("show stat")) {
			if strings.HasPrefix(line, "balancers,"+balancer+",") {
				return strings.Contains(line, ","+state+",")
			}
		}
		return false
	}
}
