package doctor

import (
	"bytes"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
	"reparto/internal/host/secure"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// behind starts a proxy in front of the balancer and stops it when the test ends. In
// the configuration, ADDRESS stands for the address that clients dial, BALANCER for the
// balancer's, and DIR for a temporary directory. The proxy inherits its port already
// open, so that no other process can take it, and the first connection waits until the
// proxy is ready.
func (b *balancer) behind(t *testing.T, program, config string) *balancer {
	t.Helper()
	path, dir := testkit.Program(t, program), t.TempDir()
	l := listenTCP(t)
	socket, err := l.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	l.Close()
	address := l.Addr().String()
	if program == "caddy" { // Caddy opens its port itself, and another test could take this one first
		address = testkit.FreePort(t)
	}
	file := filepath.Join(dir, "config")
	text := strings.NewReplacer("ADDRESS", address, "BALANCER", b.lis.Addr().String(), "DIR", dir).Replace(config)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(path, map[string][]string{
		"haproxy": {"-db", "-f", file}, "nginx": {"-e", "stderr", "-p", dir, "-c", file}, "caddy": {"run", "--adapter", "caddyfile", "--config", file},
	}[program]...)
	cmd.ExtraFiles = []*os.File{socket} // file descriptor 3
	cmd.Env = append(os.Environ(), "NGINX=3;", "HOME="+dir)
	var said bytes.Buffer
	cmd.Stdout, cmd.Stderr = &said, &said
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	running.Go(func() { _ = cmd.Wait() })
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM) // nginx also stops its worker
		running.Wait()
		if t.Failed() {
			t.Logf("%s with\n%s\nsaid:\n%s", program, text, said.String())
		}
	})
	if program == "caddy" {
		testkit.Eventually(t, "Caddy listens", func() bool {
			c, err := net.Dial("tcp", address)
			if err == nil {
				c.Close()
			}
			return err == nil
		})
	}
	return &balancer{d: b.d, s: b.s, lis: b.lis, dial: b.dial, address: address, way: new(net.Dialer).DialContext}
}

const configOfHAProxy = `
global
    tune.h2.max-concurrent-streams 1000
defaults
    mode http
    timeout connect 2s
    timeout client  1s
    timeout server  1s
    LINES
frontend grpc
    bind fd@3 proto h2
    default_backend balancers
backend balancers
    server balancer1 BALANCER proto h2
`

const configOfNginx = `
daemon off;
worker_processes 1;
pid "DIR/pid";
error_log stderr;
events {}
http {
    access_log off;
    client_body_temp_path "DIR/body";
    proxy_temp_path "DIR/proxy";
    fastcgi_temp_path "DIR/fastcgi";
    uwsgi_temp_path "DIR/uwsgi";
    scgi_temp_path "DIR/scgi";
    server {
        listen ADDRESS http2;
        LINES
        location / { grpc_pass grpc://BALANCER; }
    }
}
`

const configOfCaddy = `
{
	admin off
	auto_https off
	servers {
		protocols h1 h2c
		timeouts {
			LINES
		}
	}
}
http://ADDRESS {
	reverse_proxy h2c://BALANCER
}
`

// with inserts lines into a configuration.
func with(config string, lines ...string) string {
	return strings.Replace(config, "LINES", strings.Join(lines, "\n        "), 1)
}

// idleFor exceeds the time limits of these proxies by the delay that a busy machine may
// add.
const idleFor = 4 * time.Second

func freshBalancer(t *testing.T) *balancer {
	t.Helper()
	return serve(t, listenTCP(t), api.Options{}, dispatch.Options{})
}

// mended asserts that all checks pass.
func (r found) mended(t *testing.T) {
	t.Helper()
	r.want(t, "idle-client", OK)
	r.want(t, "idle-worker", OK)
	r.want(t, "message", OK, "16 MiB")
	r.want(t, "volume", OK)
	if r.Failed() || len(r.Advice) > 0 {
		t.Errorf("with the lines of the advice something fails: %+v, %+v", r.Findings, r.Advice)
	}
}

// cutAfterASecond asserts that idle streams were cut after their time limit of one
// second, and not before. There is no upper bound, because a busy machine may notice
// the cut late.
func (r found) cutAfterASecond(t *testing.T, check string) {
	t.Helper()
	f := r.want(t, check, Fail, "was cut after", "time limits of the proxies in between")
	if ms, ok := f.Values["cut_after_ms"].(float64); !ok || ms < 990 { // proxies have coarse clocks
		t.Errorf("%s was cut after %v ms, want 1000 or more", check, f.Values["cut_after_ms"])
	}
}

func TestHAProxy_CutsIdleStreams_AdvisesTimeouts(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := freshBalancer(t)
	before := b.holds(t)
	// Large messages are tested only after the limits are raised: on a busy machine one
	// may take longer than a second.
	r := b.behind(t, "haproxy", with(configOfHAProxy)).examine(t, Options{Idle: idleFor, Largest: -1})
	r.want(t, "proxy", OK, "HAProxy is in between")
	r.cutAfterASecond(t, "idle-client")
	r.cutAfterASecond(t, "idle-worker")
	r.lines(t, haproxy, "timeout client  1h", "timeout server  1h")
	if len(r.Advice) != 1 {
		t.Fatalf("advice for others too, or for none: %+v", r.Advice)
	}
	testkit.Eventually(t, "nothing is left behind", func() bool { return b.holds(t) == before })
	b.behind(t, "haproxy", with(configOfHAProxy, r.Advice[0].Lines...)).examine(t, Options{Idle: idleFor}).mended(t)
}

func TestHAProxy_TCPMode_AdvisesTimeouts(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := freshBalancer(t)
	config := strings.ReplaceAll(strings.ReplaceAll(configOfHAProxy, "mode http", "mode tcp"), " proto h2", "")
	r := b.behind(t, "haproxy", with(config)).examine(t, Options{Idle: idleFor, Largest: -1})
	r.want(t, "proxy", OK, "none that speaks HTTP")
	r.cutAfterASecond(t, "idle-client")
	r.lines(t, haproxy, "timeout client  1h", "timeout server  1h", "timeout tunnel  1h")
	r.lines(t, nginx, "proxy_timeout 1h;")
}

func TestHAProxy_HTTP1ToBalancer_AdvisesProto(t *testing.T) {
	t.Parallel()
	config := strings.ReplaceAll(configOfHAProxy, "BALANCER proto h2", "BALANCER")
	r := freshBalancer(t).behind(t, "haproxy", with(config)).examine(t, Options{})
	r.want(t, "http2", Fail, "HAProxy, which answers 50", "HTTP/2") // 502, or 504 if the balancer waits for more input
	r.lines(t, haproxy, "proto h2")
	if r.Reached {
		t.Error("the balancer was reached")
	}
}

func TestHAProxy_ScattersCalls_IsReported(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	one, other := freshBalancer(t), freshBalancer(t)
	config := strings.ReplaceAll(configOfHAProxy, "  1s\n", "  1m\n") + "    server balancer2 " + other.address + " proto h2\n"
	b := one.behind(t, "haproxy", with(config))
	r := b.examine(t, Options{Largest: -1})
	r.want(t, "spread", Warn, "calls of one connection reach 2 balancers", "one balancer")
	r.lines(t, haproxy, "balance source")
	if len(r.Advice) != 1 {
		t.FailNow()
	}
	r = one.behind(t, "haproxy", with(config, r.Advice[0].Lines...)).examine(t, Options{Largest: -1})
	r.want(t, "spread", OK, "reach a single balancer")
}

func TestNginx_Defaults_AdvisesLimits(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := freshBalancer(t)
	before := b.holds(t)
	short := []string{"grpc_read_timeout 1s;", "client_body_timeout 1s;"}
	r := b.behind(t, "nginx", with(configOfNginx, short...)).examine(t, Options{Idle: idleFor})
	r.want(t, "proxy", OK, "nginx/", "is in between")
	r.want(t, "message", Fail, "1.000 MiB do not", "413 (Request Entity Too Large)")
	r.cutAfterASecond(t, "idle-client")
	r.cutAfterASecond(t, "idle-worker")
	r.lines(t, nginx, "client_max_body_size 0;", "grpc_read_timeout 1h;", "grpc_send_timeout 1h;", "client_body_timeout 1h;")
	if len(r.Advice) != 1 {
		t.Fatalf("advice for others too, or for none: %+v", r.Advice)
	}
	testkit.Eventually(t, "nothing is left behind", func() bool { return b.holds(t) == before })
	b.behind(t, "nginx", with(configOfNginx, r.Advice[0].Lines...)).examine(t, Options{Idle: idleFor}).mended(t)
}

// Each limit alone cuts idle streams, so both lines of the advice are needed.
func TestNginx_EitherTimeout_IsReported(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, limit := range []string{"grpc_read_timeout 1s;", "client_body_timeout 1s;"} {
		b := freshBalancer(t).behind(t, "nginx", with(configOfNginx, limit))
		r := b.examine(t, Options{Idle: idleFor, Largest: -1})
		r.cutAfterASecond(t, "idle-client")
	}
}

func TestNginx_BodyLimitPerStream_IsReported(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	b := freshBalancer(t).behind(t, "nginx", with(configOfNginx, "client_max_body_size 20m;"))
	r := b.examine(t, Options{})
	r.want(t, "message", OK, "16 MiB")
	r.want(t, "volume", Fail, "of 32 MiB")
	r.lines(t, nginx, "client_max_body_size 0;")
}

func TestNginx_HTTP1_IsReported(t *testing.T) {
	t.Parallel()
	config := strings.ReplaceAll(configOfNginx, "grpc_pass grpc://", "proxy_pass http://")
	r := freshBalancer(t).behind(t, "nginx", with(config)).examine(t, Options{Timeout: 3 * time.Second})
	r.want(t, "http2", Fail, "nginx/", "answers")
	r.lines(t, nginx, "grpc_pass")

	config = strings.ReplaceAll(configOfNginx, " http2;", ";")
	r = freshBalancer(t).behind(t, "nginx", with(config)).examine(t, Options{Timeout: 3 * time.Second})
	r.want(t, "http2", Fail, "in HTTP/1.1", "switch on HTTP/2")
	r.lines(t, nginx, "listen 9090 http2;")
}

func TestNginx_ScattersCalls_IsReported(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	one, other := freshBalancer(t), freshBalancer(t)
	config := strings.Replace(configOfNginx, "    server {", "    upstream balancers { LINES server BALANCER; server "+other.address+"; }\n    server {", 1)
	config = strings.Replace(strings.Replace(config, "        LINES\n", "", 1), "grpc://BALANCER", "grpc://balancers", 1)
	r := one.behind(t, "nginx", with(config)).examine(t, Options{Largest: -1})
	r.want(t, "spread", Warn, "calls of one connection reach 2 balancers")
	r.lines(t, nginx, "hash $remote_addr consistent;")
	if len(r.Advice) != 1 {
		t.FailNow()
	}
	r = one.behind(t, "nginx", with(config, r.Advice[0].Lines[0]+"\n")).examine(t, Options{Largest: -1})
	r.want(t, "spread", OK, "reach a single balancer")
}

func TestNginx_EndsTLS_ReportsItsCertificate(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	ca, dir := securetest.NewCA("CA"), t.TempDir()
	cert, key := ca.Issue(securetest.Leaf{Name: "proxy"}).Write(dir, "proxy")
	config := strings.ReplaceAll(configOfNginx, " http2;", " ssl http2;")
	lines := []string{"ssl_certificate " + cert + ";", "ssl_certificate_key " + key + ";", "client_max_body_size 0;"}
	b := freshBalancer(t)
	o := Options{Credentials: trusting(t, ca, secure.ClientOptions{})}
	r := b.behind(t, "nginx", with(config, lines...)).examine(t, o)
	r.want(t, "tls", OK, "TLS 1.") // Debian 12's nginx speaks 1.3 only if configured
	r.want(t, "certificate", Warn, "CN=proxy", "renew it where TLS ends")
	r.want(t, "proxy", OK, "nginx/")
	if r.Failed() || len(r.Advice) > 0 {
		t.Errorf("something fails: %+v, %+v", r.Findings, r.Advice)
	}

	config = strings.ReplaceAll(configOfNginx, " http2;", " ssl;")
	r = b.behind(t, "nginx", with(config, lines...)).examine(t, o)
	r.want(t, "http2", Fail, "agrees to", "not to h2")
	r.lines(t, nginx, "listen 9090 ssl http2;")
}

// TestCaddy_EndsStreams_IsReported: Caddy's limits apply to the whole duration of a request,
// with or without heartbeats.
func TestCaddy_EndsStreams_IsReported(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, limit := range testkit.Scale([]string{"read_body 1s"}, []string{"read_body 1s", "write 1s"}) {
		b := freshBalancer(t)
		r := b.behind(t, "caddy", with(configOfCaddy, limit)).examine(t, Options{Idle: idleFor, Largest: -1})
		r.want(t, "proxy", OK, "Caddy is in between", "its header")
		r.cutAfterASecond(t, "idle-client")
		r.cutAfterASecond(t, "idle-worker")
		r.lines(t, caddy, "read_body 0s", "write 0s", "read_body_idle 1h")
		if len(r.Advice) != 1 {
			t.Fatalf("advice for others too, or for none: %+v", r.Advice)
		}
		known := r.Advice[0].Lines[:2] // the third needs a newer Caddy
		b.behind(t, "caddy", with(configOfCaddy, known...)).examine(t, Options{Idle: idleFor}).mended(t)
	}
}

func TestCaddy_HTTP1_IsReported(t *testing.T) {
	t.Parallel()
	config := strings.ReplaceAll(configOfCaddy, "h2c://", "")
	r := freshBalancer(t).behind(t, "caddy", with(config, "read_header 1m")).examine(t, Options{})
	r.want(t, "http2", Fail, "Caddy", "answers")
	r.lines(t, caddy, "reverse_proxy h2c://BALANCER:9090")

	config = strings.ReplaceAll(configOfCaddy, "h1 h2c", "h1")
	r = freshBalancer(t).behind(t, "caddy", with(config, "read_header 1m")).examine(t, Options{})
	r.want(t, "http2", Fail, "in HTTP/1.1", "switch on HTTP/2")
	r.lines(t, caddy, "protocols h1 h2 h2c")
}

// TestCaddy_ForwardedServerHeader_IsRecognisedByVia: a Caddy that passes on another server's header server
// is recognised by its header via.
func TestCaddy_ForwardedServerHeader_IsRecognisedByVia(t *testing.T) {
	e := &examination{}
	e.proxy.recognise(&http2Answer{headers: http.Header{"Via": {"2.0 Caddy"}}})
	e.addFault(fault{kind: idleCut, after: time.Minute})
	found{&Report{Advice: e.advice()}}.lines(t, caddy, "read_body 0s", "write 0s", "read_body_idle 1h")
}
