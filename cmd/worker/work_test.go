//go:build unix

package main

import (
	"bytes"
	"net"
	"os"
	"regexp"
	"runtime"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/cli"
	"reparto/internal/test/testkit"
	"reparto/internal/text/shell"
)

func TestWorker_NoExec_OffersBuiltInFunctions(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	p := start(t, "--balancer", b.address, "--id", "w1", "--label", "room=a b", "--slots", "3", "--prefetch", "2")
	if got := b.submit(t, "sum", "1,2,3,4,5"); string(got.GetResult()) != "15" || got.GetWorkerId() != "w1" {
		t.Errorf("got %v", got)
	}
	if w := b.workers(t); len(w) != 1 || strings.Join(w[0].GetFunctions(), " ") != "echo sleep sum" || w[0].GetSlots() != 5 || w[0].GetLabels()["room"] != "a b" || w[0].GetBuild() != cli.ShortVersion() {
		t.Errorf("got %v", w)
	}
	testkit.Eventually(t, "it says that it is registered", func() bool { return strings.Contains(p.stderr.String(), "msg=registered") })
	if code := p.stop(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
	if out := p.stdout.String(); out != "" {
		t.Errorf("standard output has %q", out)
	}
}

func TestWorker_OneOfFourCallersSendsBadInput_NoWorkerIsFailing(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	const workers = 4 // so that the bad caller always meets the same one
	for range workers {
		start(t, "-b", b.address, "--builtin", "--exec", "check=grep -qx good || exit 65")
	}
	testkit.Eventually(t, "all are there", func() bool { return len(b.workers(t)) == workers })
	for function, good := range map[string]string{"sum": "7,8", "sleep": "0s", "check": "good"} {
		for n := range 6 * workers {
			payload, want := good, ""
			if n%workers == 0 {
				payload, want = "7,eight", "INVALID_PAYLOAD"
			}
			resp, err := b.tasks.Submit(t.Context(), &pb.SubmitRequest{Function: function, Payload: []byte(payload)})
			if f := resp.GetFailure(); err != nil || f.GetReason() != want || f.GetRetry() {
				t.Fatalf("%s of %s: got %v, %v; want the reason %q", function, payload, resp, err, want)
			}
		}
	}
	for _, w := range b.workers(t) {
		if failing := w.GetFailingFunctions(); len(failing) > 0 {
			t.Errorf("%s is failing for %v", w.GetWorkerId(), failing)
		}
	}
}

func TestWorker_WithoutID_GetsOne(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	start(t, "-b", b.address)
	testkit.Eventually(t, "it is there", func() bool { return len(b.workers(t)) == 1 })
	if id := b.workers(t)[0].GetWorkerId(); !regexp.MustCompile(`^worker_[0-9a-f]{8}$`).MatchString(id) {
		t.Errorf("it is called %q", id)
	}
}

func TestWorker_Exec_RunsCommands(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	p := start(t, "--balancer", b.address, "--exec", "rev=rev", "--exec", "fail=echo the disk is full >&2; exit 3",
		"--exec", "later=exit 75", "--exec", "who=printf %s/%s/%s $REPARTO_TASK_ID $REPARTO_TASK_FUNCTION $REPARTO_TASK_ATTEMPT", "--exec", "none=no-such-command-here", "--exec", "dir=/", "--exec", "big=head -c 21 /dev/zero", "--max-output", "20")
	if got := b.submit(t, "rev", "abc"); strings.TrimSpace(string(got.GetResult())) != "cba" {
		t.Errorf("rev: got %v", got)
	}
	if w := b.workers(t); strings.Join(w[0].GetFunctions(), " ") != "big dir fail later none rev who" || int(w[0].GetSlots()) != runtime.GOMAXPROCS(0) {
		t.Errorf("it offers %v, %d at once", w[0].GetFunctions(), w[0].GetSlots())
	}
	if f := b.submit(t, "fail", "x").GetFailure(); f.GetReason() != "EXIT_STATUS" || f.GetMessage() != "the disk is full" || f.GetRetry() {
		t.Errorf("fail: got %v", f)
	}
	if f := b.submit(t, "later", "x").GetFailure(); f.GetReason() != "EXIT_STATUS" || f.GetMessage() != "exit status 75" || !f.GetRetry() {
		t.Errorf("later: got %v", f)
	}
	for _, name := range []string{"none", "dir"} { // 127 and 126
		if f := b.submit(t, name, "x").GetFailure(); f.GetReason() != "EXEC_FAILED" || !f.GetRetry() {
			t.Errorf("%s: got %v", name, f)
		}
	}
	if f := b.submit(t, "big", "x").GetFailure(); f.GetReason() != "RESULT_TOO_LARGE" {
		t.Errorf("big: got %v", f)
	}
	if got := b.submit(t, "who", "x"); string(got.GetResult()) != "task_who/who/1" {
		t.Errorf("who: got %q", got.GetResult())
	}
	if !strings.Contains(p.stderr.String(), `line="the disk is full"`) {
		t.Errorf("standard error is not in the log: %s", &p.stderr)
	}
}

// A command may run a client: that must not take the worker's or the task's variables for
// its own flags.
func TestWorker_CommandsFindWhatIsForThem(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	for name, value := range map[string]string{
		"REPARTO_ID": "w7", "REPARTO_SLOTS": "1", "REPARTO_LABEL": "a=b", "REPARTO_BALANCER": b.address, "REPARTO_INSECURE": "true",
		cli.TokenVariable: "secret", "REPARTO_TIMEOUT": "3s", "REPARTO_TASK_ID": "of-an-outer-one", "OTHER": "x",
	} {
		t.Setenv(name, value)
	}
	start(t, "--exec", "env=env | grep -E '^(REPARTO_|OTHER)' | grep -v -e REPARTO_TEST_ -e REPARTO_TASK_INPUTS | sort")
	metadata := map[string]string{"room": "a b", "REPARTO_ID": "evil"}
	resp, err := b.tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "env", TaskId: "t1", Metadata: metadata, Payload: []byte("x")})
	if err != nil {
		t.Fatal(err)
	}
	want := "OTHER=x\nREPARTO_ATTEMPT=1\nREPARTO_BALANCER=" + b.address + `
REPARTO_FUNCTION=env
REPARTO_INSECURE=true
REPARTO_TASK_ATTEMPT=1
REPARTO_TASK_ENQUEUED=
REPARTO_TASK_FUNCTION=env
REPARTO_TASK_ID=t1
REPARTO_TASK_METADATA={"REPARTO_ID":"evil","room":"a b"}
REPARTO_TASK_OWNER=
REPARTO_TIMEOUT=3s
`
	if got := string(resp.GetResult()); got != want || resp.GetWorkerId() != "w7" {
		t.Errorf("worker %s gives\n%s\nand not\n%s", resp.GetWorkerId(), got, want)
	}
}

func TestWorker_ExecAndBuiltin_OffersBoth(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	start(t, "--balancer", b.address, "--exec", "rev=rev", "--builtin")
	testkit.Eventually(t, "it is there", func() bool { return len(b.workers(t)) == 1 })
	if w := b.workers(t); strings.Join(w[0].GetFunctions(), " ") != "echo rev sleep sum" {
		t.Errorf("it offers %v", w[0].GetFunctions())
	}
}

func TestWorker_Functions_OffersOnlyThose(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	start(t, "--balancer", b.address, "--functions", "sum,echo")
	testkit.Eventually(t, "it is there", func() bool { return len(b.workers(t)) == 1 })
	if w := b.workers(t); strings.Join(w[0].GetFunctions(), " ") != "echo sum" {
		t.Errorf("it offers %v", w[0].GetFunctions())
	}
}

func TestWorker_Stop_FinishesItsTasks(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	dir := t.TempDir()
	p := start(t, "--balancer", b.address, "--exec", "slow=cd "+shell.Word(dir)+"; echo 1 > ready; until [ -e go ]; do sleep 0.02; done; echo done")
	result := make(chan string, 1)
	go func() { result <- string(b.submit(t, "slow", "x").GetResult()) }()
	testkit.Eventually(t, "it runs", func() bool { _, err := os.Stat(dir + "/ready"); return err == nil })
	code := make(chan int, 1)
	go func() { code <- p.stop() }()
	testkit.Eventually(t, "it is leaving", func() bool { w := b.workers(t); return len(w) == 1 && w[0].GetDraining() })
	if err := os.WriteFile(dir+"/go", nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := <-result; got != "done\n" {
		t.Errorf("got %q", got)
	}
	if c := <-code; c != cli.OK {
		t.Errorf("exit code %d", c)
	}
}

func TestWorker_NoBalancerYet_Waits(t *testing.T) {
	address := testkit.FreePort(t)
	p := start(t, "--balancer", address)
	testkit.Eventually(t, "it says that nobody is there", func() bool {
		return strings.Contains(p.stderr.String(), "no connection") && strings.Contains(p.stderr.String(), "retry_in=")
	})
	b := startBalancer(t, address)
	if got := b.submit(t, "echo", "hi"); string(got.GetResult()) != "hi" {
		t.Errorf("got %v", got)
	}
	if code := p.stop(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
}

func TestWorker_StopWithoutBalancer_Ends(t *testing.T) {
	p := start(t, "--balancer", testkit.FreePort(t))
	testkit.Eventually(t, "it tries", func() bool { return strings.Contains(p.stderr.String(), "no connection") })
	if code := p.stop(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
}

func TestWorker_LogClassic_PrintsWhatTheOldWorkerDid(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	p := start(t, "--balancer", b.address, "--id", "worker_abc123", "--log", "classic")
	if got := b.submit(t, "sum", " 1,+2,3,4,5"); string(got.GetResult()) != "15" {
		t.Errorf("got %v", got)
	}
	testkit.Eventually(t, "it has sent the result", func() bool { return strings.Contains(p.stdout.String(), "enviado") })
	if _, err := b.tasks.Submit(t.Context(), &pb.SubmitRequest{Function: "sum", Payload: []byte("x"), TaskId: "task_x"}); err != nil {
		t.Fatal(err)
	}
	testkit.Eventually(t, "it has sent both results", func() bool { return strings.Count(p.stdout.String(), "enviado") == 2 })
	if code := p.stop(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
	want := `[WORKER worker_abc123] Conectado al balanceador en ` + b.address + `
[WORKER worker_abc123] Registrado como disponible
[WORKER worker_abc123] Registro confirmado por balanceador
[WORKER worker_abc123] Listo para procesar tareas
[WORKER worker_abc123] Tarea recibida: task_sum, datos:  1,+2,3,4,5
[WORKER worker_abc123] Tarea procesada: suma de [1, 2, 3, 4, 5] = 15
[WORKER worker_abc123] Resultado enviado para tarea task_sum
[WORKER worker_abc123] Tarea recibida: task_x, datos: x
[WORKER worker_abc123] Error procesando tarea: invalid literal for int() with base 10: 'x'
[WORKER worker_abc123] Resultado enviado para tarea task_x
[WORKER worker_abc123] Desconectado

[WORKER] Deteniendo worker...
`
	if p.stdout.String() != want || p.stderr.String() != "" {
		t.Errorf("it shows\n%s%s\nand not\n%s", &p.stdout, &p.stderr, want)
	}
}

// The old worker printed the same lines, and ended after each fault.
func TestWorker_LogClassicAndNoBalancer_PrintsWhatTheOldWorkerDid(t *testing.T) {
	b := startBalancer(t, "127.0.0.1:0")
	p := start(t, "--balancer", b.address, "--id", "w", "--log", "classic")
	testkit.Eventually(t, "it is ready", func() bool { return strings.Contains(p.stdout.String(), "Listo") })
	b.stop()
	testkit.Eventually(t, "it tries again", func() bool { return strings.Contains(p.stdout.String(), "Error al conectar") })
	if code := p.stop(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
	// A balancer that closes a connection with unread input resets it.
	got := testkit.LinuxErrnos(p.stdout.String())
	got = regexp.MustCompile(`\[WORKER w\] Conexión cerrada: \[Errno 104\] Connection reset by peer\n`).ReplaceAllString(got, "")
	got = regexp.MustCompile(`(\[WORKER w\] Error al conectar: \[Errno 111\] Connection refused\n)+`).ReplaceAllString(got, "[WORKER w] Error al conectar: [Errno 111] Connection refused\n")
	want := `[WORKER w] Conectado al balanceador en ` + b.address + `
[WORKER w] Registrado como disponible
[WORKER w] Registro confirmado por balanceador
[WORKER w] Listo para procesar tareas
[WORKER w] Desconectado
[WORKER w] Error al conectar: [Errno 111] Connection refused

[WORKER] Deteniendo worker...
`
	if got != want || p.stderr.String() != "" {
		t.Errorf("it shows\n%s%s\nand not\n%s", got, &p.stderr, want)
	}
}

func TestWorker_LogClassicAndRefused_PrintsWhatTheOldWorkerDid(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(grpc.UnknownServiceHandler(func(any, grpc.ServerStream) error {
		return api.NewRefusal(codes.Unauthenticated, "TOKEN_EXPIRED", "the token has expired")
	}))
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	defer func() { s.Stop(); <-served }()
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), []string{"--balancer", l.Addr().String(), "--id", "w", "--log", "classic"}, strings.NewReader(""), &stdout, &stderr)
	want := `[WORKER w] Conectado al balanceador en ` + l.Addr().String() + `
[WORKER w] Registrado como disponible
[WORKER w] Error en registro: the token has expired
`
	if code != cli.Failed || stdout.String() != want || !strings.HasSuffix(stderr.String(), "the token has expired; give a valid token by --token-file FILE or $REPARTO_TOKEN\n") {
		t.Errorf("exit code %d; it shows\n%s%s\nand not\n%s", code, &stdout, &stderr, want)
	}
}

// The worker serves all its balancers, and continues if one of them disappears. If one
// rejects it permanently, the worker stops.
func TestWorker_SeveralBalancers_ServesAll(t *testing.T) {
	one, two := startBalancer(t, "127.0.0.1:0"), startBalancer(t, "127.0.0.1:0")
	p := start(t, "--balancer", one.address, "--balancer", two.address, "--id", "w")
	for _, b := range []*balancer{one, two} {
		if got := b.submit(t, "sum", "1,2"); string(got.GetResult()) != "3" {
			t.Errorf("balancer %s: %v", b.address, got)
		}
	}
	one.stop()
	two.submit(t, "echo", "x")
	startBalancer(t, one.address).submit(t, "echo", "x") // the worker has reconnected to it
	if code := p.stop(); code != cli.OK {
		t.Errorf("it ended with %d", code)
	}
	same := start(t, "--balancer", one.address, "--balancer", "localhost:"+one.address[len("127.0.0.1:"):], "--id", "w")
	testkit.Eventually(t, "it says that both are one", func() bool {
		return strings.Contains(same.stderr.String(), "balancer "+one.address+": ") || strings.Contains(same.stderr.String(), "balancer localhost:")
	})
	if code := same.stop(); code != cli.Failed {
		t.Errorf("as two workers under one name it ended with %d", code)
	}
}
