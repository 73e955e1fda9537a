package amqp

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"

	amqp "github.com/rabbitmq/amqp091-go"
	"go.uber.org/goleak"

	"reparto/internal/cli"
	"reparto/internal/cli/clitest"
	"reparto/internal/cli/functions"
	"reparto/internal/host/secure/securetest"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/repartotest"
	"reparto/worker"
)

var binaries = testkit.Binaries{Programs: []string{"amqp"}}

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		binaries.Remove()
		os.Exit(code)
	}))
}

func TestFlags_Documentation_ListsAll(t *testing.T) {
	clitest.Keys(t, newCommand(), cli.LogReloadable)
}

func TestFlags_Names_LeaveTaskVariablesFree(t *testing.T) { clitest.NoTaskFlags(t, newCommand()) }

func TestUsage_Error_IsOneLineWithoutPassword(t *testing.T) {
	for line, want := range map[string]string{
		"": "--from", "--from orders": "--from", "--from orders=a|b": "a|b", "--from orders=_other": "reserved",
		"--from a=b --prefetch 0":                             "--prefetch",
		"--from a=b --refused a":                              "--refused",
		"--from a=b --balancer nowhere":                       "--balancer",
		"--from a=b --rabbitmq http://u:secret@mq":            "--rabbitmq",
		"--from a=b --rabbitmq amqp://u:secret@mq:port":       "--rabbitmq",
		"--from a=b --rabbitmq amqp://u:secret/x@localhost":   "--rabbitmq",
		"--from a=b --rabbitmq amqp://u:secret#x@localhost":   "--rabbitmq",
		"--from a=b --rabbitmq amqp://u:secret%zz@localhost/": "--rabbitmq",
	} {
		var stdout, stderr bytes.Buffer
		code := run(t.Context(), strings.Fields(line), strings.NewReader(""), &stdout, &stderr)
		out := stderr.String()
		if code != cli.Usage || strings.Count(out, "\n") != 1 || !strings.Contains(out, want) || strings.Contains(out, "secret") {
			t.Errorf("%s: exit code %d, stderr %q", line, code, out)
		}
	}
}

func TestPrintConfig_Password_IsHidden(t *testing.T) {
	t.Setenv("REPARTO_RABBITMQ", "amqp://web:secret@mq.example/shop")
	var stdout, stderr bytes.Buffer
	code := run(t.Context(), []string{"--from", "orders=sum", "--print-config"}, strings.NewReader(""), &stdout, &stderr)
	if out := stdout.String(); code != cli.OK || strings.Contains(out, "secret") || !strings.Contains(out, "web:xxxxx@mq.example/shop") {
		t.Errorf("exit code %d, printed\n%s%s", code, out, &stderr)
	}
}

// start runs the command in this process. stop stops it and returns its exit code.
func start(t *testing.T, args ...string) (log *testkit.Output, stop func() int) {
	t.Helper()
	log = new(testkit.Output)
	ctx, cancel := context.WithCancel(t.Context())
	code := make(chan int, 1)
	go func() { code <- run(ctx, args, strings.NewReader(""), log, log) }()
	stop = sync.OnceValue(func() int { cancel(); return testkit.Receive(t, "the program ends", code) })
	t.Cleanup(func() { stop() })
	return log, stop
}

// open opens a channel to a server, and declares a queue, and those for its refused messages and for replies.
func open(t *testing.T, r *servers.RabbitMQ) (ch *amqp.Channel, queue, replies string) {
	t.Helper()
	conn, err := amqp.Dial(r.URL(""))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	if ch, err = conn.Channel(); err != nil {
		t.Fatal(err)
	}
	queue, replies = t.Name(), t.Name()+".replies"
	for _, name := range []string{queue + ".refused", queue, replies} {
		if _, err := ch.QueueDeclare(name, true, false, false, false, amqp.Table{"x-queue-type": "quorum"}); err != nil {
			t.Fatal(err)
		}
	}
	return ch, queue, replies
}

// TestAMQP_KilledAgainAndAgain_RunsEachMessageOnce: whatever the program was doing when it
// was killed, each message gets its reply, and its task runs once.
func TestAMQP_KilledAgainAndAgain_RunsEachMessageOnce(t *testing.T) {
	testkit.Long(t)
	r := servers.SharedRabbitMQ(t)
	ch, queue, replies := open(t, r)
	var mu sync.Mutex
	runs := map[string]int{}
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"count": func(_ context.Context, task worker.Task) ([]byte, error) {
		mu.Lock()
		defer mu.Unlock()
		runs[task.ID]++
		return task.Payload, nil
	}}, worker.Options{Slots: 4})
	launch := func() *testkit.Process {
		cmd := exec.Command(binaries.Path(t, "amqp"), "--balancer", b.Address(), "--from", queue+"=count", "--prefetch", "50")
		cmd.Env = append(os.Environ(), "REPARTO_RABBITMQ="+r.URL(""))
		return testkit.Start(t, cmd)
	}
	messages := testkit.Scale(600, 2000)
	for i := range messages {
		m := amqp.Publishing{MessageId: fmt.Sprintf("m%d", i), ReplyTo: replies, Body: []byte("x"), DeliveryMode: amqp.Persistent}
		if err := ch.PublishWithContext(t.Context(), "", queue, false, false, m); err != nil {
			t.Fatal(err)
		}
	}
	answers, err := ch.Consume(replies, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	door, kills := launch(), 0
	replied := map[string]bool{}
	for last := 0; len(replied) < messages; {
		replied[testkit.Receive(t, "a reply", answers).MessageId] = true
		if len(replied) >= last+messages/10 {
			last = len(replied)
			door.Kill()
			door = launch()
			door.WaitLine("consuming the queue")
			door.Kill() // while it enqueues the first messages
			door = launch()
			kills += 2
		}
	}
	mu.Lock()
	defer mu.Unlock()
	for id, n := range runs {
		if n != 1 {
			t.Errorf("the task %s has run %d times", id, n)
		}
	}
	if len(runs) != messages || kills < 5 {
		t.Errorf("%d tasks have run, want %d; the program was killed %d times", len(runs), messages, kills)
	}
	door.WaitLine("consuming the queue")
	door.Signal(syscall.SIGTERM)
	if code := door.Exit(); code != cli.OK {
		t.Errorf("exit code %d", code)
	}
}

func TestAMQP_RefusedQueueMissing_ExitsWithTheRemedy(t *testing.T) {
	testkit.Long(t)
	r := servers.SharedRabbitMQ(t)
	_, _, plain := open(t, r)
	args := []string{"--balancer", repartotest.Start(t).Address(), "--rabbitmq", r.URL(""), "--from", plain + "=f"}
	var out bytes.Buffer
	code := run(t.Context(), args, strings.NewReader(""), &out, &out)
	if code != cli.Failed || !strings.Contains(out.String(), `"`+plain+`.refused", for the refused messages`) {
		t.Errorf("exit code %d, output\n%s", code, &out)
	}
	for _, refused := range []string{"dead-letter", t.Name()} {
		log, stop := start(t, append(args, "--refused", refused)...)
		log.WaitFor(t, "consuming the queue")
		stop()
	}
}

func TestAMQP_TLSAndPassword_AreTakenFromTheURL(t *testing.T) {
	testkit.Long(t)
	r := servers.SharedRabbitMQ(t)
	ch, queue, replies := open(t, r)
	ca := securetest.NewCA("mq")
	address := testkit.FreePort(t)
	_, port, _ := net.SplitHostPort(address)
	certificate, key := ca.Issue(securetest.Leaf{}).Write(r.Dir, "mq"+port) // RabbitMQ caches certificates by file name
	for _, file := range []string{certificate, key} {
		if err := os.Chmod(file, 0o644); err != nil { // the server runs as another user
			t.Fatal(err)
		}
	}
	authority := securetest.Write(t.TempDir(), "ca.pem", ca.PEM)
	r.Eval(t, fmt.Sprintf(`application:ensure_all_started(ssl),
		rabbit_networking:start_ssl_listener({"127.0.0.1", %s, inet}, [{certfile, %q}, {keyfile, %q}], 2).`, port, certificate, key))
	r.AddUser(t, "door", "secret", "^$", `^amq\.default$`, "^"+queue+"$") // as docs/guides/amqp.md recommends
	b := repartotest.Start(t)
	b.Work(worker.Handlers{"echo": func(_ context.Context, task worker.Task) ([]byte, error) { return task.Payload, nil }}, worker.Options{})

	connect := func(password, authority string) (log *testkit.Output, stop func() int) {
		t.Setenv("REPARTO_RABBITMQ", fmt.Sprintf("amqps://door:%s@%s/?cacertfile=%s", password, address, authority))
		return start(t, "--balancer", b.Address(), "--from", queue+"=echo", "--log-level", "debug")
	}
	for _, wrong := range []struct{ password, authority, want string }{
		{"wrongsecret", authority, "username or password not allowed"},
		{"secret", securetest.Write(t.TempDir(), "ca.pem", securetest.NewCA("other").PEM), "certificate"},
	} {
		log, stop := connect(wrong.password, wrong.authority)
		log.WaitFor(t, wrong.want)
		if code := stop(); code != cli.OK || strings.Contains(log.String(), "secret") {
			t.Errorf("exit code %d, log\n%s", code, log)
		}
	}
	log, stop := connect("secret", authority)
	if err := ch.PublishWithContext(t.Context(), "", queue, false, false, amqp.Publishing{ReplyTo: replies, Body: []byte("x")}); err != nil {
		t.Fatal(err)
	}
	answers, err := ch.Consume(replies, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if got := testkit.Receive(t, "a reply", answers); string(got.Body) != "x" {
		t.Errorf("the reply is %q", got.Body)
	}
	if code := stop(); code != cli.OK || strings.Contains(log.String(), "secret") {
		t.Errorf("exit code %d, log\n%s", code, log)
	}
}

func TestDocumentation_Examples_AreTrue(t *testing.T) {
	testkit.Long(t)
	if out, err := exec.Command("/usr/bin/python3", "-c", "import pika").CombinedOutput(); err != nil {
		testkit.Missing(t, "pika", fmt.Errorf("%w: %s", err, out))
	}
	r := servers.SharedRabbitMQ(t)
	ch, _, replies := open(t, r)
	raw, err := os.ReadFile("../../../docs/guides/amqp.md")
	if err != nil {
		t.Fatal(err)
	}
	text := string(raw)
	block := func(language string) string {
		_, after, _ := strings.Cut(text, "```"+language+"\n")
		found, _, _ := strings.Cut(after, "```")
		return found
	}
	b := repartotest.Start(t)
	b.Work(functions.BuiltIn(), worker.Options{})
	start(t, "--rabbitmq", r.URL(""), "--balancer", b.Address(), "--from", "orders=sum")
	program := strings.Replace(block("python"), "amqp://localhost", r.URL("%2F"), 1)
	out, err := exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", program).CombinedOutput()
	if err != nil || !strings.Contains(text, "It prints `"+strings.TrimSpace(string(out))+"`.") {
		t.Errorf("%v, the program prints %q", err, out)
	}
	answers, err := ch.Consume(replies, "", true, false, false, false, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := ch.PublishWithContext(t.Context(), "", "orders", false, false, amqp.Publishing{MessageId: "order-2", ReplyTo: replies, Body: []byte("1,x")}); err != nil {
		t.Fatal(err)
	}
	if got, want := string(testkit.Receive(t, "a reply", answers).Body), strings.TrimSpace(block("json")); got != want {
		t.Errorf("the reply to a failed task is\n%s, want\n%s", got, want)
	}
}

func TestHelp_InstalledName_LeavesURLsAlone(t *testing.T) {
	testkit.Long(t)
	installed := filepath.Join(t.TempDir(), "reparto-amqp")
	if err := os.Symlink(binaries.Path(t, "amqp"), installed); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command(installed, "--help").Output()
	if text := string(out); err != nil || !strings.Contains(text, "  reparto-amqp --from orders=sum") || strings.Contains(text, "reparto-amqp://") || !strings.Contains(text, "amqp://localhost") {
		t.Errorf("%v\n%s", err, out)
	}
}
