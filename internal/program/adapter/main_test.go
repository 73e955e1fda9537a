package adapter

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"reparto/client"
	"reparto/internal/border/textport"
	"reparto/internal/border/textport/classiclog/classictest"
	"reparto/internal/border/textport/report"
	"reparto/internal/cli"
	"reparto/internal/cli/functions"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/repartotest"
	"reparto/worker"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// startBalancer starts a balancer, with a gRPC worker if withWorker is true, and returns
// its address.
func startBalancer(t *testing.T, withWorker bool) string {
	t.Helper()
	b := repartotest.Start(t)
	if withWorker {
		b.Work(functions.BuiltIn(), worker.Options{ID: "w1"})
	}
	return b.Address()
}

// startBalancerAt starts a balancer at a given address. stop ends it at once, without
// draining.
func startBalancerAt(t *testing.T, at string) (d *dispatch.Dispatcher, address string, stop func()) {
	t.Helper()
	b := grpconly.Start(t, at, dispatch.Options{})
	return b.Dispatcher, b.Address, b.Stop
}

// start runs an adapter; stop stops it and returns its exit code.
func start(t *testing.T, args ...string) (stdout, stderr *testkit.Output, stop func() int) {
	t.Helper()
	stdout, stderr = new(testkit.Output), new(testkit.Output)
	ctx, cancel := context.WithCancel(t.Context())
	code := make(chan int, 1)
	go func() {
		code <- run(ctx, append([]string{"--legacy-clients", "127.0.0.1:0", "--legacy-workers", "127.0.0.1:0"}, args...), strings.NewReader(""), stdout, stderr)
	}()
	stop = sync.OnceValue(func() int {
		cancel()
		select {
		case c := <-code:
			return c
		case <-time.After(testkit.Patience):
			t.Error("the adapter does not stop")
			return -1
		}
	})
	t.Cleanup(func() { stop() })
	return stdout, stderr, stop
}

// ask sends a line and returns the answer.
func ask(t *testing.T, conn net.Conn, line string) string {
	t.Helper()
	_ = conn.SetDeadline(time.Now().Add(testkit.Patience))
	if _, err := fmt.Fprintln(conn, line); err != nil {
		t.Fatal(err)
	}
	answer, err := bufio.NewReader(conn).ReadString('\n')
	if err != nil {
		t.Fatalf("after %q: %v", line, err)
	}
	return strings.TrimSuffix(answer, "\n")
}

func dial(t *testing.T, address string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

func TestAdapter_TextClient_GetsResult(t *testing.T) {
	t.Parallel()
	balancer := startBalancer(t, true)
	_, stderr, stop := start(t, "--balancer", balancer)
	conn := dial(t, stderr.WaitFor(t, `msg="listening for clients" address=(\S+)`)[1])
	if got := ask(t, conn, "TASK|t1|1,2,3,4,5"); got != "RESULT|t1|15" {
		t.Errorf("got %q", got)
	}
	if got := ask(t, conn, "TASK|t2|1,abc"); got != "RESULT|t2|ERROR: invalid literal for int() with base 10: 'abc'" {
		t.Errorf("got %q", got)
	}
	if code := stop(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
}

// Text programs never connect again by themselves. Behind an adapter they need not: it
// keeps their connections while the balancer is away.
func TestAdapter_BalancerRestarts_TextProgramsStayConnected(t *testing.T) {
	t.Parallel()
	_, address, stop := startBalancerAt(t, "127.0.0.1:0")
	_, log, stopAdapter := start(t, "--balancer", address)
	defer stopAdapter() // before the balancer, so that it need not wait for one
	w := dial(t, log.WaitFor(t, `msg="listening for workers" address=(\S+)`)[1])
	c := dial(t, log.WaitFor(t, `msg="listening for clients" address=(\S+)`)[1])
	if got := ask(t, w, "REGISTER|w1"); got != "ACK|w1" {
		t.Fatalf("received %q", got)
	}
	for run := range 2 {
		done := make(chan string, 1)
		go func() { done <- ask(t, c, fmt.Sprintf("TASK|t%d|1,2", run)) }()
		line, err := bufio.NewReader(w).ReadString('\n')
		if want := fmt.Sprintf("ASSIGN_TASK|t%d|1,2\n", run); err != nil || line != want {
			t.Fatalf("the worker received %q, %v; want %q", line, err, want)
		}
		fmt.Fprintf(w, "TASK_RESULT|t%d|3\n", run)
		if got, want := <-done, fmt.Sprintf("RESULT|t%d|3", run); got != want {
			t.Errorf("the client received %q, want %q", got, want)
		}
		stop()
		var d *dispatch.Dispatcher
		d, _, stop = startBalancerAt(t, address)
		testkit.Eventually(t, "the worker is registered again", func() bool { return d.Info().Sessions == 1 })
	}
}

func TestAdapter_LogClassic_PrintsWhatTheOldBalancerDid(t *testing.T) {
	balancer := startBalancer(t, false)
	stdout, stderr, stop := start(t, "--balancer", balancer, "--log", "classic", "--legacy-ack-gap", "0")
	classictest.LoadBalancer(t, stdout.String, func() {
		if code := stop(); code != cli.OK {
			t.Errorf("exit code %d", code)
		}
	})
	if got := stderr.String(); got != "" {
		t.Errorf("standard error has %s", got)
	}
}

func TestUsage_Error_IsOneLine(t *testing.T) {
	for line, want := range map[string]string{
		"--nope": "--nope", "extra": "extra", "--balancer nowhere": "--balancer",
		"--legacy-clients= --legacy-workers=": "turned off",
		"--legacy-clients 8888":               "8888",
		"--legacy-function a|b":               "a|b",
		"--legacy-function _other":            "reserved",
		"--legacy-max-line 0":                 "--legacy-max-line",
		"--legacy-max-line 10":                "64",
		"--legacy-max-connections -1":         "--legacy-max-connections",
		"--legacy-quiet 0":                    "--legacy-quiet",
		"--legacy-ack-gap -1s":                "--legacy-ack-gap",
		"--timeout 25h":                       "24h",
		"--log xml":                           "--log",
	} {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), strings.Fields(line), strings.NewReader(""), &stdout, &stderr)
		out := stderr.String()
		if code != cli.Usage || strings.Count(out, "\n") != 1 || !strings.Contains(out, want) || !strings.HasSuffix(out, "(see 'adapter --help')\n") {
			t.Errorf("%s: exit code %d, stderr %q", line, code, out)
		}
	}
}

func TestFlags_Zero_MeansNoLimit(t *testing.T) {
	f := flags{balancer: cli.Peer{Target: cli.DefaultBalancer}, legacy: textport.Options{
		ClientAddress: "localhost:0", MaxLine: 64, MaxConnections: 1, MaxInFlight: 1, MaxInFlightBytes: 1,
		Quiet: time.Second, MessageTimeout: time.Second, WriteTimeout: time.Second, TaskTimeout: time.Second, ConnectTimeout: time.Second, KeepAlive: time.Second, MaxPeers: 1,
		RecordSample: 1, RecordMax: 1 << 20,
	}}
	if err := f.check(); err != nil {
		t.Fatal(err)
	}
	// In legacy.Options, a negative value means none and 0 means the default.
	if o := f.legacy; o.AckGap >= 0 || o.ResultGap >= 0 || o.DrainTimeout >= 0 || o.ReportInterval >= 0 || o.KeepAlive != time.Second {
		t.Errorf("got %+v", o)
	}
}

func TestAdapter_PortInUse_HasExitCode(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), []string{"--legacy-clients", l.Addr().String()}, strings.NewReader(""), &stdout, &stderr)
	if code != cli.NoConnection || strings.Count(stderr.String(), "\n") != 1 || !strings.Contains(stderr.String(), testkit.ErrorText(syscall.EADDRINUSE)) {
		t.Errorf("exit code %d, stderr %q", code, &stderr)
	}
}

func TestAdapter_PortInUse_NamesItsFlag(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, flag := range []string{"--legacy-clients", "--legacy-workers"} {
		var out bytes.Buffer
		args := []string{"--legacy-clients=127.0.0.1:0", "--legacy-workers=127.0.0.1:0", flag, l.Addr().String()}
		code := run(t.Context(), args, strings.NewReader(""), &out, &out)
		if code != cli.NoConnection || !strings.HasSuffix(out.String(), ": give "+flag+" another address\n") {
			t.Errorf("%s: exit code %d, %q", flag, code, &out)
		}
	}
}

func TestHelp_NamesImportantFlags(t *testing.T) {
	var stdout, stderr bytes.Buffer
	if code := run(t.Context(), []string{"--help"}, strings.NewReader(""), &stdout, &stderr); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
	for _, want := range []string{"--legacy-clients", "[$REPARTO_LEGACY_CLIENTS]", "Exit codes", "adapter --log classic", "--drain-timeout"} {
		if !strings.Contains(stdout.String(), want) {
			t.Errorf("no %q in\n%s", want, &stdout)
		}
	}
}

// The adapter reports its last counts before it exits, and the next run adds to them.
func TestAdapter_TextPeers_AreReported(t *testing.T) {
	balancer := startBalancer(t, true)
	c, err := client.Dial(balancer)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for run := range 2 {
		_, stderr, stop := start(t, "--balancer", balancer, "--legacy-id", "web1")
		conn := dial(t, stderr.WaitFor(t, `msg="listening for clients" address=(\S+)`)[1])
		for range 3 {
			ask(t, conn, "TASK|t1|1,2")
		}
		_ = conn.Close()
		if code := stop(); code != cli.OK {
			t.Errorf("exit code %d", code)
		}
		n := 0
		for p, err := range report.List(t.Context(), c) {
			n++
			if err != nil || p.Adapter != "web1" || p.Address != "127.0.0.1" || p.Connections != 0 || p.Tasks != int64(3*run+3) {
				t.Errorf("after run %d: %+v, %v", run, p, err)
			}
		}
		if n != 1 {
			t.Errorf("after run %d: %d peers", run, n)
		}
	}
}
