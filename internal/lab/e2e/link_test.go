package e2e

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// startLinked starts a balancer that exchanges tasks with others of the test.
func startLinked(t *testing.T, url, name string, args ...string) *balancer {
	t.Helper()
	return startBalancer(t, append([]string{"--link", url, "--cluster", t.Name(), "--node", name}, args...)...)
}

// expectNodes waits until client nodes prints a line that matches the pattern.
func (b *balancer) expectNodes(pattern string) {
	b.t.Helper()
	line := regexp.MustCompile("(?m)^" + pattern)
	testkit.Eventually(b.t, "client nodes prints "+pattern, func() bool { return line.MatchString(b.client("nodes")) })
}

// TestLink_WorkerAtOtherBalancer_RunsTasks follows the example of docs/operate/link.md.
func TestLink_WorkerAtOtherBalancer_RunsTasks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedRabbitMQ(t).URL("")
	a, b := startLinked(t, url, "a"), startLinked(t, url, "b")
	startWorker(t, b, "w")
	if out := a.client("submit", "sum", "1,2,3"); out != "6" {
		t.Errorf("submit prints %q, want 6", out)
	}
	conn, err := net.Dial("tcp", a.clients)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "TASK|t1|1,2,3\n")
	if line, err := bufio.NewReader(conn).ReadString('\n'); strings.TrimSpace(line) != "RESULT|t1|6" {
		t.Errorf("the text client reads %q, %v; want RESULT|t1|6", line, err)
	}
	a.expectNodes(`b +connected +2 +0 +0 +0 +\S+s +echo:\d+ sleep:\d+ sum:\d+`)
	b.expectNodes(`a +connected +0 +0 +2 +0 `)
	if out := a.client("doctor", "--rabbitmq", url, "--cluster", t.Name(), "--timeout", "1m"); !strings.Contains(out, "ok    delivery") {
		t.Errorf("doctor prints %q", out)
	}
	id := a.client("enqueue", "sleep", "1m")
	testkit.Eventually(t, "explain names the balancer and the worker", func() bool {
		return strings.Contains(a.client("explain", id), "handed over to balancer b and runs at worker w there")
	})
	a.client("cancel", id)
	testkit.Eventually(t, "the cancelled task has ended at its worker", func() bool { return len(b.worker("w").GetRunning()) == 0 })
}

func TestLink_DoctorAdvisesTheStore_TasksThenReachTheWorker(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	a, b := startLinked(t, "", "a", "--store", url), startLinked(t, "store", "b", "--store", url)
	startWorker(t, b, "w")
	id := a.client("enqueue", "sum", "1,2,3")
	testkit.Eventually(t, "doctor advises the link", func() bool {
		return strings.Contains(a.client("doctor", "--largest=-1", "--timeout", "1m"), "--link store")
	})
	a.Kill()
	a = startLinked(t, "store", "a", "--store", url)
	if out := a.client("wait", id) + a.client("submit", "sum", "3,4"); out != "67" {
		t.Errorf("the results are %q; want 6 and 7", out)
	}
	a.expectNodes(`b +connected +[12] `)
}

// TestLink_RabbitMQUnreachable_LocalWorkGoesOn: what a balancer can do alone, it does.
func TestLink_RabbitMQUnreachable_LocalWorkGoesOn(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	relay := servers.NewRelay(t, "127.0.0.1:"+servers.SharedRabbitMQ(t).Port)
	relay.Set(servers.Cut)
	url := "amqp://guest:guest@" + relay.Address
	a, b := startLinked(t, url, "a", "--http", "127.0.0.1:0"), startLinked(t, url, "b")
	startWorker(t, a, "w")
	web := a.WaitLine(`listening for HTTP.*address=(\S+)`)[1]
	ready := func() string {
		t.Helper()
		answer, err := http.Get("http://" + web + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		text, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Errorf("/readyz answers %s, %v; want 200", answer.Status, err)
		}
		return string(text)
	}
	submit := func() {
		t.Helper()
		if out := a.client("submit", "sum", "1,2,3"); out != "6" {
			t.Errorf("submit prints %q, want 6", out)
		}
	}
	submit()
	a.expectNodes(`No tasks are exchanged at the moment: connect to RabbitMQ at 127.0.0.1:\d+ as user "guest": `)
	if out := a.client("doctor", "--largest=-1", "--timeout", "1m"); !strings.Contains(out, "warn  cluster") {
		t.Errorf("doctor prints %q", out)
	}
	if text := ready(); !strings.Contains(text, "no tasks are exchanged") {
		t.Errorf("/readyz says %q, and not that no tasks are exchanged", text)
	}
	relay.Set(servers.None)
	b.expectNodes(`a +connected `)
	if text := ready(); strings.Contains(text, "exchanged") {
		t.Errorf("/readyz says %q while tasks are exchanged", text)
	}
	if out := b.client("submit", "sum", "1,2"); out != "3" {
		t.Errorf("submit at the balancer without workers prints %q, want 3", out)
	}
	relay.Set(servers.Cut)
	a.expectNodes("No tasks are exchanged")
	submit()
	if strings.Contains(a.Output()+b.Output(), "guest:guest") {
		t.Error("a balancer logs the password")
	}
}
