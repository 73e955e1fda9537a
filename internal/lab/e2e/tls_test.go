package e2e

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
)

// pki is a CA with the files of a server's and a client's certificate.
type pki struct {
	t   *testing.T
	dir string
	ca  *securetest.CA
}

func newPKI(t *testing.T) *pki {
	k := &pki{t: t, dir: t.TempDir(), ca: securetest.NewCA("Test CA")}
	securetest.Write(k.dir, "ca.pem", k.ca.PEM)
	k.ca.Issue(securetest.Leaf{Name: "balancer"}).Write(k.dir, "server")
	k.ca.Issue(securetest.Leaf{Name: "client", Client: true}).Write(k.dir, "client")
	return k
}

func (k *pki) file(name string) string { return filepath.Join(k.dir, name) }

// serverFlags and clientFlags return the flags for the two sides. own adds a client
// certificate.
func (k *pki) serverFlags() []string {
	return []string{"--tls-cert", k.file("server.pem"), "--tls-key", k.file("server.key")}
}

func (k *pki) clientFlags(own bool) []string {
	flags := []string{"--tls-ca", k.file("ca.pem")}
	if own {
		flags = append(flags, "--tls-cert", k.file("client.pem"), "--tls-key", k.file("client.key"))
	}
	return flags
}

// start runs a balancer with TLS.
func (k *pki) start(args ...string) *balancer {
	k.t.Helper()
	b := startBalancer(k.t, append(k.serverFlags(), args...)...)
	own := k.ca.Issue(securetest.Leaf{Name: "test", Client: true}).TLS()
	conn, err := grpc.NewClient(b.grpc, grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{
		RootCAs: k.ca.Pool(), Certificates: []tls.Certificate{own},
	})))
	if err != nil {
		k.t.Fatal(err)
	}
	k.t.Cleanup(func() { conn.Close() })
	b.conn = conn
	return b
}

// shown returns the serial number of the certificate on a port.
func (k *pki) shown(address string) *big.Int {
	k.t.Helper()
	conn := k.dial(address, "h2")
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber
}

func (k *pki) dial(address string, protocols ...string) *tls.Conn {
	k.t.Helper()
	conn, err := tls.Dial("tcp", address, &tls.Config{RootCAs: k.ca.Pool(), NextProtos: protocols})
	if err != nil {
		k.t.Fatal(err)
	}
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	k.t.Cleanup(func() { conn.Close() })
	return conn
}

func join(lists ...[]string) (all []string) {
	for _, l := range lists {
		all = append(all, l...)
	}
	return all
}

func TestTLS_AllPrograms_Connect(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	k := newPKI(t)
	b := k.start("--tls-client-ca", k.file("ca.pem"))
	startWorker(t, b, "w", k.clientFlags(true)...)
	at := []string{"submit", "--balancer", b.grpc}
	if out, code := run(t, "client", join(at, k.clientFlags(true), []string{"sum", "1,2,3,4,5"})...); out != "15\n" || code != 0 {
		t.Errorf("with a certificate: %q, exit code %d", out, code)
	}
	p := start(t, "client", join(at, k.clientFlags(false), []string{"sum", "1"})...)
	if code := p.Exit(); code != 3 || !strings.Contains(p.Output(), "wants a client certificate") {
		t.Errorf("without: exit code %d, %s", code, p.Output())
	}
	// The adapter uses TLS on its text ports, and is a client of the balancer.
	adapter := start(t, "adapter", join([]string{
		"--balancer", b.grpc, "--legacy-clients", "127.0.0.1:0", "--legacy-workers", "",
		"--legacy-tls-cert", k.file("server.pem"), "--legacy-tls-key", k.file("server.key"),
	}, k.clientFlags(true))...)
	k.ask(adapter.WaitLine(`listening for clients.*address=(\S+)`)[1])
	adapter.Signal(syscall.SIGTERM)
	if code := adapter.Exit(); code != 0 {
		t.Errorf("the adapter ended with %d", code)
	}
}

// ask connects as an old program behind a program that adds TLS.
func (k *pki) ask(address string) {
	k.t.Helper()
	conn := k.dial(address)
	fmt.Fprint(conn, "TASK|t1|1,2,3,4,5\n")
	if line, err := bufio.NewReader(conn).ReadString('\n'); line != "RESULT|t1|15\n" {
		k.t.Errorf("over TLS a text client got %q, %v", line, err)
	}
}

func TestTLS_TextPorts_WorkBehindTunnel(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	k := newPKI(t)
	b := k.start("--legacy-tls")
	w := k.dial(b.workers)
	fmt.Fprint(w, "REGISTER|old\n")
	lines := bufio.NewReader(w)
	if line, err := lines.ReadString('\n'); line != "ACK|old\n" {
		t.Fatalf("a text worker got %q, %v", line, err)
	}
	go func() {
		line, _ := lines.ReadString('\n')
		if f := strings.Split(line, "|"); len(f) == 3 {
			fmt.Fprintf(w, "TASK_RESULT|%s|15\n", f[1])
		}
	}()
	k.ask(b.clients)
}

func TestTLS_CertificatesReplacedUnderLoad_NoErrors(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	k := newPKI(t)
	b := k.start("--legacy-tls")
	startWorker(t, b, "w", k.clientFlags(false)...)
	input, feed, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer feed.Close()
	client := startIn(t, input, "client", join([]string{"submit", "--balancer", b.grpc, "--log-level", "debug"}, k.clientFlags(false), []string{"sum", "-"})...)
	input.Close()
	held := submit(t.Context(), b.conn, "sleep", "1500ms")
	testkit.Eventually(b.t, "a task runs all the while", func() bool { return b.running("w") >= 1 })
	for i := range 10 {
		next := k.ca.Issue(securetest.Leaf{Name: fmt.Sprint("balancer ", i)})
		next.Write(k.dir, "server")
		for _, port := range []string{b.grpc, b.clients} {
			if got := k.shown(port); got.Cmp(next.Serial) != 0 {
				t.Errorf("a new connection to %s sees certificate %v, want %v", port, got, next.Serial)
			}
		}
		for j := range 100 {
			fmt.Fprintf(feed, "%d,%d\n", 1000*i, j)
		}
		client.WaitLine(fmt.Sprintf("^%d$", 1000*i+99))
	}
	if got := outcome(t, held).GetText(); got != "1.5s" {
		t.Errorf("the task that ran all the while gave %q", got)
	}
	feed.Close()
	if code := client.Exit(); code != 0 || strings.Count(client.Stdout(), "\n") != 1000 || strings.Contains(client.Output(), "lost") {
		t.Errorf("the client ended with %d and %d results:\n%s", code, strings.Count(client.Stdout(), "\n"), client.Output())
	}
	// A check between the writes of certificate and key finds that they do not match.
	// Each such warning must be followed by a recovery.
	log := b.Output()
	halves := strings.Count(log, "TLS files have changed and can't be used")
	if strings.Count(log, "worker registered") != 1 || strings.Count(log, "level=WARN") != halves || strings.Count(log, "TLS files can be used again") != halves {
		t.Errorf("the balancer's log:\n%s", log)
	}
}

func TestTLS_ClientCAReplaced_OldCertificatesFail(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	k := newPKI(t)
	securetest.Write(k.dir, "client-ca.pem", k.ca.PEM)
	b := k.start("--tls-client-ca", k.file("client-ca.pem"))
	startWorker(t, b, "w", k.clientFlags(true)...)
	next := securetest.NewCA("Next CA")
	securetest.Write(k.dir, "client-ca.pem", next.PEM)
	testkit.Eventually(b.t, "the log tells of the new CA", func() bool { return strings.Count(b.Output(), `"CA in force"`) == 2 })
	args := join([]string{"submit", "--balancer", b.grpc}, k.clientFlags(true), []string{"sum", "1,2"})
	p := start(t, "client", args...)
	if code := p.Exit(); code != 3 || !strings.Contains(p.Output(), "does not trust the CA of the client certificate") {
		t.Errorf("with a certificate of the old CA: exit code %d, %s", code, p.Output())
	}
	next.Issue(securetest.Leaf{Client: true}).Write(k.dir, "client")
	if out, code := run(t, "client", args...); out != "3\n" || code != 0 {
		t.Errorf("with one of the new CA: %q, exit code %d", out, code)
	}
	if n := strings.Count(b.Output(), "worker registered"); n != 1 {
		t.Errorf("the worker, whose certificate is of the old CA, was registered %d times: its stream did not stay", n)
	}
}

func TestTLS_Refused_EndsWithReasonAndCode(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	k, stranger := newPKI(t), newPKI(t)
	b, plain := k.start(), startBalancer(t)
	for _, c := range []struct{ want, target, flags string }{
		{"is not signed by a CA in " + stranger.dir, b.grpc, "--tls-ca " + stranger.file("ca.pem")},
		{"is not signed by a CA that the system trusts", b.grpc, "--tls"},
		{"and not for other.example", b.grpc, "--tls-server-name other.example --tls-ca " + k.file("ca.pem")},
		{"does not speak TLS", plain.grpc, "--tls"},
	} {
		for name, more := range map[string][]string{
			"client submit":  {"sum", "1"},
			"client workers": nil,
			"worker":         nil,
			"adapter":        {"--legacy-clients", "127.0.0.1:0", "--legacy-workers", ""},
		} {
			words := strings.Fields(name)
			// On a busy machine, reading all of the system's CAs can outlast the handshake.
			program := []string{"SSL_CERT_FILE=" + stranger.file("ca.pem"), "SSL_CERT_DIR=" + stranger.dir, pathOf(t, words[0])}
			p := start(t, "/usr/bin/env", join(program, words[1:], []string{"--balancer", c.target}, strings.Fields(c.flags), more)...)
			if code := p.Exit(); code != 3 || !strings.Contains(p.Output(), c.want) {
				t.Errorf("%s %s: exit code %d, want 3 and %q", name, c.flags, code, c.want)
			}
		}
	}
	p := start(t, "client", "submit", "--balancer", b.grpc, "--connect-timeout", "3s", "sum", "1")
	if code := p.Exit(); code != 3 || !strings.Contains(p.Output(), "if it wants TLS there, give --tls") {
		t.Errorf("without TLS: exit code %d", code)
	}
	w := start(t, "worker", "--balancer", b.grpc)
	w.WaitLine(`no connection.*if it wants TLS there, give --tls`)
}

func TestStart_WithoutTLSOrLogin_NeedsInsecure(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	k := newPKI(t)
	off := []string{"--legacy-clients", "", "--legacy-workers", ""}
	adapterWithTLS := []string{"--legacy-clients", ":0", "--legacy-workers", "", "--legacy-tls-cert", k.file("server.pem"), "--legacy-tls-key", k.file("server.key")}
	for _, c := range []struct {
		name string
		args []string
		open string // the flag of the reported port; empty: none
	}{
		{"balancer", join([]string{"--grpc", "0.0.0.0:0"}, off), "--grpc 0.0.0.0:0"},
		{"balancer", join([]string{"--grpc", "[::]:0"}, off), "--grpc [::]:0"},
		{"balancer", join([]string{"--grpc", ":0"}, off), "--grpc :0"},
		{"balancer", []string{"--grpc", "localhost:0", "--legacy-clients", "0.0.0.0:0", "--legacy-workers", ""}, "--legacy-clients 0.0.0.0:0"},
		{"balancer", []string{"--grpc", "localhost:0", "--legacy-clients", "", "--legacy-workers", ":0"}, "--legacy-workers :0"},
		{"balancer", join([]string{"--grpc", ":0", "--legacy-clients", ":0", "--legacy-workers", ""}, k.serverFlags()), "--legacy-clients :0"},
		{"balancer", join([]string{"--grpc", ":0", "--legacy-clients", ":0", "--legacy-workers", "", "--legacy-tls"}, k.serverFlags()), "--legacy-clients :0"},
		{"balancer", join([]string{"--grpc", ":0", "--legacy-clients", ":0", "--legacy-workers", "", "--legacy-tls", "--tls-client-ca", k.file("ca.pem")}, k.serverFlags()), ""},
		{"balancer", join([]string{"--grpc", "localhost:0"}, off), ""},
		{"adapter", []string{"--legacy-clients", ":0", "--legacy-workers", ""}, "--legacy-clients :0"},
		{"adapter", adapterWithTLS, "--legacy-clients :0"},
		{"adapter", join(adapterWithTLS, []string{"--legacy-tls-client-ca", k.file("ca.pem")}), ""},
	} {
		args := c.args
		if c.name == "balancer" {
			args = append(args, "--store", "memory:", "--http", "")
		}
		p := start(t, c.name, args...)
		if c.open == "" {
			p.WaitLine("listening for")
			p.Signal(syscall.SIGTERM)
			if code := p.Exit(); code != 0 || strings.Contains(p.Output(), "level=WARN") {
				t.Errorf("%s %q: exit code %d", c.name, args, code)
			}
			continue
		}
		if code := p.Exit(); code != 2 || !strings.Contains(p.Output(), c.open+" (") || !strings.Contains(p.Output(), "--insecure") || !strings.Contains(p.Output(), "tls") {
			t.Errorf("%s %q: exit code %d, and should name %q", c.name, args, code, c.open)
		}
		p = start(t, c.name, append(args, "--insecure")...)
		p.WaitLine("level=WARN.*" + strings.NewReplacer("[", `\[`, "]", `\]`).Replace(c.open))
		p.WaitLine("listening for")
	}
}

func TestStart_PortRefused_CreatesNoFiles(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	if _, code := run(t, "balancer", "--grpc", ":0", "--legacy-clients", "", "--legacy-workers", "", "--store", "file:"+dir); code != 2 {
		t.Errorf("exit code %d", code)
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Errorf("a store was made: %v", err)
	}
}

func TestTLS_NoHandshake_IsDisconnected(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	k := newPKI(t)
	b := k.start("--legacy-tls", "--tls-handshake-timeout", "3s")
	var idle []net.Conn
	for _, address := range []string{b.grpc, b.clients, b.workers} {
		for range 10 {
			conn, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			idle = append(idle, conn)
		}
	}
	startWorker(t, b, "w", k.clientFlags(false)...)
	k.ask(b.clients)
	for _, conn := range idle {
		_ = conn.SetReadDeadline(time.Now().Add(testkit.Patience))
		if _, err := io.Copy(io.Discard, conn); err != nil {
			t.Fatalf("a peer that said nothing: %v", err)
		}
	}
}

func TestTLS_GRPCurl_MakesCalls(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	grpcurl := testkit.Program(t, "grpcurl")
	k := newPKI(t)
	mutual := k.start("--tls-client-ca", k.file("ca.pem"))
	startWorker(t, mutual, "w", k.clientFlags(true)...)
	b := k.start()
	startWorker(t, b, "w", k.clientFlags(false)...)
	own := []string{"-cert", k.file("client.pem"), "-key", k.file("client.key")}
	for _, c := range []struct {
		target string
		flags  []string
		ok     bool
	}{{b.grpc, nil, true}, {mutual.grpc, own, true}, {mutual.grpc, nil, false}} {
		ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
		out, err := exec.CommandContext(ctx, grpcurl, join([]string{"-cacert", k.file("ca.pem"), "-max-time", "10"}, c.flags,
			[]string{"-d", `{"function":"sum","text":"1,2,3,4,5"}`, c.target, "reparto.v1.TaskService/Submit"})...).CombinedOutput()
		cancel()
		if got := err == nil && strings.Contains(string(out), `"text": "15"`); got != c.ok {
			t.Errorf("%q: %v\n%s", c.flags, err, out)
		}
	}
}
