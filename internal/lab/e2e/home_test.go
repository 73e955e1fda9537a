package e2e

import (
	"cmp"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

// Only the home has a worker for the function, and all tasks arrive at the other balancer. So a task
// that bypassed its home would never run.
func TestHome_EveryWayToMakeATask_ReachesIt(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url, blobs, web := servers.SharedPostgres(t).Database(t), "file:"+t.TempDir(), testkit.FreePort(t)
	home := startNode(t, url, "home", "--blobs", blobs, "--blob-min", "1000", "--http", testkit.FreePort(t))
	other := startNode(t, url, "other", "--blobs", blobs, "--blob-min", "1000", "--http", web, "--legacy-function", "f")
	startWorker(t, home, "w", "--exec", `f=read -r n; head -c "${n:-1}" /dev/zero | tr '\0' x`)
	startWorker(t, other, "first", "--exec", "first=cat")
	home.client("enqueue", "--delay", "1h", "--key", "later", "f", "1") // a balancer with tasks claims the home first
	other.client("functions", "limits", "f", "--key-order", "strict")
	large := strings.Repeat("x", 2000)
	for _, c := range []struct {
		want string
		args []string
	}{
		{"xx", []string{"submit", "f", "2"}},
		{"xx", []string{"run", "f", "2"}},
		{large, []string{"submit", "f", "2000\n" + large}},
		{large, []string{"run", "f", "2000\n" + large}},
		{"xxx", []string{"wait", other.client("enqueue", "f", "3")}},
	} {
		if got := other.client(c.args...); got != c.want {
			t.Errorf("%.30q: %.30q, want %d times x", c.args, got, len(c.want))
		}
	}

	text := talk(t, other.clients)
	// One task at a time, because the results of several tasks come in any order.
	text.say("TASK|t1|4\n")
	text.hear("RESULT|t1|xxxx\n")
	text.say("TASK|t2|1000\n")
	text.hear("RESULT|t2|" + large[:1000] + "\n") // the worker has uploaded this result

	resp, err := http.Post("http://"+web+"/v1/functions/f", "text/plain", strings.NewReader("5")) //nolint:noctx // the task has a time limit
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); string(body) != "xxxxx" {
		t.Errorf("HTTP: %s, %q", resp.Status, body)
	}

	other.client("schedule", "put", "s", "--every", "24h", "--function", "f", "--payload", "6")
	if got := other.client("wait", other.client("schedule", "trigger", "s")); got != "xxxxxx" {
		t.Errorf("a schedule: %q", got)
	}

	c := dialClient(t, other.grpc)
	defer c.Close()
	other.client("run", "--id", "parent", "--on-finish", "f", "first", "7")
	parent, err := c.Get(t.Context(), "parent")
	if err != nil {
		t.Fatal(err)
	}
	if got := other.client("wait", parent.CallbackID); got != "xxxxxxx" {
		t.Errorf("a callback: %q", got)
	}

	id := other.client("enqueue", "--delay", "1h", "f", "1")
	other.client("cancel", id)
	if other.client("retry", id); other.client("wait", id) != "x" {
		t.Error("a retry has another result")
	}
}

// TestRollingRestart_FunctionWithAHome_NoErrors restarts three balancers behind HAProxy in turn, so
// that the home moves, while clients submit and enqueue at all of them. No task runs twice.
func TestRollingRestart_FunctionWithAHome_NoErrors(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	rounds := testkit.Scale(1, 3)
	m := &matrix{t: t, rng: rand.New(rand.NewPCG(1, 1)), postgres: servers.SharedPostgres(t), blobs: "file:" + t.TempDir()}
	m.url = m.postgres.Database(t)
	runs := filepath.Join(t.TempDir(), "runs")
	work := []string{"--slots", "4", "--exec", "job=sleep 0.05; tee -a " + runs}
	for _, name := range []string{"a", "b", "c"} {
		n := m.startNode(name)
		m.nodes, work = append(m.nodes, n), append(work, "--balancer", n.address)
	}
	m.startProxy()
	m.ready()
	start(t, "worker", work...)
	if err := admin.New(m.nodes[0].client).SetFunctionLimits(t.Context(), "job", admin.FunctionLimits{Scope: admin.ScopeCluster, MaxRunning: 2}); err != nil {
		t.Fatal(err)
	}
	var loads []*load
	for _, n := range m.nodes {
		l := &load{t: t, c: dialClient(t, cmp.Or(n.proxied, n.address))}
		defer func() { l.end(); _ = l.c.Close() }()
		l.start("submitted-"+n.id, 1, l.submit)
		l.start("enqueued-"+n.id, 1, l.enqueue)
		loads = append(loads, l)
	}
	goOn := func() {
		t.Helper()
		for _, l := range loads {
			want := l.done.Load() + 3
			testkit.Eventually(t, "clients go on", func() bool { return l.done.Load() >= want || t.Failed() })
		}
	}
	for i := range rounds * len(m.nodes) {
		goOn()
		n := m.nodes[i%len(m.nodes)]
		n.rest.Store(int64(matrixLease / 3)) // so that another balancer adopts its journals
		p := n.process()
		p.Signal(syscall.SIGTERM)
		if code := p.Exit(); code != 0 {
			t.Errorf("balancer %s ended with %d; want 0", n.id, code)
		}
		m.ready()
	}
	goOn()
	var asked []string
	for _, l := range loads {
		asked = append(asked, l.end()...)
	}
	ran, err := os.ReadFile(runs)
	if err != nil {
		t.Fatal(err)
	}
	for _, task := range asked {
		if n := strings.Count(string(ran), task+"\n"); n != 1 {
			t.Errorf("task %s ran %d times", task, n)
		}
	}
	t.Logf("%d tasks", len(asked))
}

func TestHome_LongTaskHoldsTheDrain_FunctionGoesOnElsewhere(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	url := servers.SharedPostgres(t).Database(t)
	home, other := startNode(t, url, "home", "--drain-timeout", "10m"), startNode(t, url, "other")
	backlog := home.client("enqueue", "--key", "k", "count", "")
	other.client("functions", "limits", "count", "--key-order", "strict")
	home.WaitLine("home of a function")
	other.expectNodes("home")
	home.expectNodes("other")
	r := newRuns(t)
	startWorker(t, home, "slow", "--exec", "long=sleep 600")
	home.client("enqueue", "--id", "long", "long", "")
	testkit.Eventually(t, "the long task runs", func() bool { return home.task("long").GetState() == pb.TaskState_TASK_STATE_RUNNING })
	r.worker(other, "w")

	home.Signal(syscall.SIGTERM)
	later := other.client("enqueue", "--key", "k", "count", "")
	if got := other.client("wait", backlog, later); strings.Count(got, "1") < 2 || r.of(backlog) != 1 {
		t.Errorf("the tasks have the results %q", got)
	}
	if got := other.task("long").GetState(); got != pb.TaskState_TASK_STATE_RUNNING || home.Count("msg=stopped") > 0 {
		t.Errorf("the long task is %v, and its balancer must still wait for it", got)
	}
}
