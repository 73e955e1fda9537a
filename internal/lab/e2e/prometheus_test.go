package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

const deployed = "../../../deploy/"

// monitor is a real Prometheus that scrapes a balancer and uses the shipped alerts.
type monitor struct {
	*balancer
	url string
}

// impatient makes the shipped alerts fire within seconds. It changes only thresholds of
// time and size.
var impatient = []struct{ was, is string }{
	{"reparto_oldest_queued_seconds > 300", "reparto_oldest_queued_seconds > 1"},
	{"reparto_queued_tasks > 1000", "reparto_queued_tasks > 2"},
	{"(rate(reparto_store_seconds_bucket{operation=\"write\"}[5m])))) > 0.5", "(rate(reparto_store_seconds_bucket{operation=\"write\"}[5m])))) > 0"},
	{"reparto_store_connection_wait_seconds_total[5m]) > 1", "reparto_store_connection_wait_seconds_total[5m]) > 0"},
}

// watch starts a balancer and a Prometheus, and waits for the first scrapes. Prometheus
// then knows all series, so later changes are visible to it.
func watch(t *testing.T, args, flags []string) *monitor {
	t.Helper()
	return watchWith(t, args, flags, nil)
}

// watchWith is like watch, with additional files next to Prometheus' configuration. It
// enables the lines of the configuration that name them.
func watchWith(t *testing.T, args, flags []string, files map[string]string) *monitor {
	t.Helper()
	program := testkit.Program(t, "prometheus")
	b := startBalancer(t, append([]string{"--http", "127.0.0.1:0", "--heartbeat", "3s", "--drain-timeout", "10m"}, args...)...)
	dir := t.TempDir()
	shipped, err := os.ReadFile(deployed + "prometheus/alerts.yml")
	if err != nil {
		t.Fatal(err)
	}
	rules := regexp.MustCompile(`(?m)^( *for:) \S+$`).ReplaceAllString(string(shipped), "$1 1s")
	for _, r := range impatient {
		if strings.Count(rules, r.was) != 1 {
			t.Fatalf("alerts.yml has %q not once", r.was)
		}
		rules = strings.Replace(rules, r.was, r.is, 1)
	}
	config, err := os.ReadFile(deployed + "prometheus/prometheus.yml")
	if err != nil {
		t.Fatal(err)
	}
	web := b.WaitLine(`listening for HTTP.*address=(\S+)`)[1]
	ours := strings.NewReplacer("interval: 15s", "interval: 1s", "localhost:8080", web).Replace(string(config))
	for name, content := range files {
		line := regexp.MustCompile(`(?m)^( *)#(\S.*_file: ` + regexp.QuoteMeta(name) + `\})$`)
		if !line.MatchString(ours) {
			t.Fatalf("prometheus.yml has no line for %s", name)
		}
		ours = line.ReplaceAllString(ours, "$1$2")
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, content := range map[string]string{"alerts.yml": rules, "prometheus.yml": ours} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	p := start(t, program, append([]string{
		"--config.file=" + dir + "/prometheus.yml", "--storage.tsdb.path=" + dir + "/data", "--web.listen-address=127.0.0.1:0",
	}, flags...)...)
	m := &monitor{b, "http://" + p.WaitLine(`Listening on.*address=(\S+)`)[1]}
	p.WaitLine(`Server is ready to receive web requests`)
	testkit.Eventually(m.t, "two scrapes", func() bool { return len(m.query(`count_over_time(reparto_workers[1h]) >= 2`)) > 0 })
	return m
}

// sample is one series in the answer to a query.
type sample struct {
	Metric map[string]string
	Value  [2]any // the time, and the value as text
}

// query returns the current series of an expression, without those with the value NaN.
func (m *monitor) query(expr string) (found []sample) {
	m.t.Helper()
	req, err := http.NewRequestWithContext(m.t.Context(), http.MethodGet, m.url+"/api/v1/query?query="+url.QueryEscape(expr), nil)
	if err != nil {
		m.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		m.t.Fatal(err)
	}
	defer resp.Body.Close()
	var answer struct {
		Status, Error string
		Data          struct{ Result []sample }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil || answer.Status != "success" {
		m.t.Fatalf("query %s: %v %s", expr, err, answer.Error)
	}
	for _, s := range answer.Data.Result {
		if s.Value[1] != "NaN" {
			found = append(found, s)
		}
	}
	return found
}

// fires waits until an alert with these labels fires. Meanwhile it calls drive once for
// each scrape.
func (m *monitor) fires(alert, labels string, drive func()) {
	m.t.Helper()
	next := time.Now()
	testkit.Eventually(m.t, alert+" fires with "+labels, func() bool {
		if now := time.Now(); drive != nil && !now.Before(next) {
			drive()
			next = now.Add(time.Second)
		}
		return len(m.query(fmt.Sprintf(`ALERTS{alertname=%q,alertstate="firing",%s}`, alert, labels))) > 0
	})
}

// enqueue enqueues n tasks for each function. They may be invalid.
func (m *monitor) enqueue(n int, functions ...string) {
	m.t.Helper()
	var tasks []*pb.EnqueueTask
	for _, f := range functions {
		for range n {
			tasks = append(tasks, &pb.EnqueueTask{Function: f})
		}
	}
	if _, err := pb.NewTaskServiceClient(m.conn).Enqueue(m.t.Context(), &pb.EnqueueRequest{Tasks: tasks}); err != nil {
		m.t.Fatal(err)
	}
}

// hire registers a worker with one slot. If alive is set, it sends heartbeats. Tasks of
// the function "bad" fail, and those of "hang" never end. leave breaks the worker's
// stream.
func (m *monitor) hire(id string, alive bool, functions ...string) (assigned <-chan string, leave func()) {
	m.t.Helper()
	ctx, cancel := context.WithCancel(m.t.Context())
	stream, _ := testkit.Register(ctx, m.t, m.conn, &pb.Register{WorkerId: id, Slots: 1, Functions: functions, Heartbeats: true})
	given, done := make(chan string, 1<<16), make(chan struct{})
	go func() {
		defer close(done)
		for {
			f, err := stream.Recv()
			if err != nil {
				return
			}
			up := &pb.WorkRequest{}
			if alive {
				up.Heartbeat = &pb.Heartbeat{}
			}
			for _, a := range f.GetAssignTasks() {
				given <- a.GetFunction()
				r := &pb.TaskResult{TaskId: a.GetTaskId(), Attempt: a.GetAttempt(), Token: a.GetToken()}
				if a.GetFunction() == "bad" {
					r.Failure = &pb.Failure{Reason: "BAD", Message: "it always fails"}
				}
				if !strings.HasPrefix(a.GetFunction(), "hang") {
					up.TaskResults = append(up.TaskResults, r)
				}
			}
			if alive {
				_ = stream.Send(up) // Recv returns the error
			}
		}
	}()
	leave = func() {
		cancel()
		<-done
	}
	m.t.Cleanup(leave)
	return given, leave
}

// TestPrometheus_ShippedAlertsAndDashboard_Work: each alert fires in its situation, and
// each query of the dashboard returns data. This holds for Prometheus without flags and
// with native histograms.
func TestPrometheus_ShippedAlertsAndDashboard_Work(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	for _, name := range testkit.Scale([]string{"plain"}, []string{"plain", "native histograms"}) {
		flags := map[string][]string{"native histograms": {"--enable-feature=native-histograms"}}[name]
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m := watch(t, []string{"--store", "file:" + t.TempDir()}, flags)
			m.alertsOfTasksFire()
			m.alertsOfWorkersFire()
			m.panelsHaveData(func(row string) bool { return row != sharedRow && row != linkRow }, 30)
			if n := len(m.query(`reparto_run_seconds_bucket`)); (n == 0) != (flags != nil) {
				t.Errorf("%d classic buckets are stored with the flags %q", n, flags)
			}
			m.alertsOfTheEndFire()
		})
	}
}

const anywhere = `instance=~".+"`

func (m *monitor) alertsOfTasksFire() {
	m.t.Helper()
	nobodys := func() { m.enqueue(3, "nobodys") }
	m.fires("RepartoNoWorkers", anywhere, nobodys)
	m.fires("RepartoNobodyTakesTasks", `function="nobodys"`, nobodys) // no worker has ever offered it
	m.fires("RepartoQueueGrowing", `function="nobodys"`, nobodys)
	m.fires("RepartoOldestTaskTooOld", `function="nobodys"`, nil)
	m.fires("RepartoStoreSlow", anywhere, nobodys)
	_, leave := m.hire("w", true, "sum", "bad")
	defer leave()
	m.fires("RepartoTasksFail", `function="bad"`, func() { m.enqueue(2, "sum", "bad") })
	m.fires("RepartoRefusals", `reason="INVALID_ARGUMENT"`, func() { m.enqueue(1000, "not a function") })
	for _, expr := range []string{`ALERTS{alertname="RepartoTasksFail",function=~"sum|_other"}`, `ALERTS{alertname="RepartoMetricsIncomplete"}`} {
		if found := m.query(expr); len(found) > 0 {
			m.t.Errorf("%s finds %v", expr, found)
		}
	}
}

func (m *monitor) alertsOfWorkersFire() {
	m.t.Helper()
	m.hire("silent", false, "quiet")
	m.fires("RepartoWorkersSilent", `reason="silent"`, nil)
	m.enqueue(1, "hang")
	_, leave := m.hire("busy", true, "hang")
	m.fires("RepartoNoFreeSlots", anywhere, nil)
	leave()
	m.fires("RepartoWorkersLost", `function="hang"`, nil) // one lost worker is enough
}

// Rows of the dashboard that have data only with a shared store, and only with a link.
const (
	sharedRow = "Several balancers on one database"
	linkRow   = "Tasks exchanged through the link"
)

// panelsHaveData runs the queries of some rows of the dashboard, for all balancers and
// functions. There must be at least least of them.
func (m *monitor) panelsHaveData(in func(row string) bool, least int) {
	m.t.Helper()
	raw, err := os.ReadFile(deployed + "grafana/dashboard.json")
	if err != nil {
		m.t.Fatal(err)
	}
	var board struct {
		Panels []struct {
			Type, Title string
			Targets     []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(raw, &board); err != nil {
		m.t.Fatal(err)
	}
	_, leave := m.hire("w", true, "sum", "bad")
	defer leave()
	queries, row := 0, ""
	for _, p := range board.Panels {
		if p.Type == "row" {
			row = p.Title
		}
		if !in(row) {
			continue
		}
		for _, q := range p.Targets {
			queries++
			expr := strings.NewReplacer("$__rate_interval", "1m", "$instance", ".+", "$function", ".+").Replace(q.Expr)
			next := time.Now()
			testkit.Eventually(m.t, "the panel "+p.Title+" has data from "+expr, func() bool {
				if now := time.Now(); !now.Before(next) {
					m.enqueue(1, "sum", "bad", "not a function")
					if s := <-submit(m.t.Context(), m.conn, "not a function", ""); s.err == nil {
						m.t.Error("a task for no function was accepted")
					}
					next = now.Add(time.Second)
				}
				return len(m.query(expr)) > 0
			})
		}
	}
	if queries < least {
		m.t.Errorf("the dashboard has %d queries, want at least %d", queries, least)
	}
}

// alertsOfTheEndFire stops the balancer, at first by a normal shutdown.
func (m *monitor) alertsOfTheEndFire() {
	m.t.Helper()
	given, leave := m.hire("last", true, "hang.submitted")
	defer leave()
	// A stopping balancer waits for a submitted task, but not for a durable one.
	ctx, cancel := context.WithCancel(m.t.Context())
	var submitting sync.WaitGroup
	defer submitting.Wait()
	defer cancel()
	submitting.Go(func() {
		_, _ = pb.NewTaskServiceClient(m.conn).Submit(ctx, &pb.SubmitRequest{Function: "hang.submitted"})
	})
	select {
	case <-given:
	case <-time.After(time.Minute):
		m.t.Fatal("the worker was given nothing")
	}
	m.Signal(syscall.SIGTERM)
	m.fires("RepartoDraining", anywhere, nil)
	m.Signal(syscall.SIGKILL)
	m.fires("RepartoBalancerDown", anywhere, nil)
}

// TestPrometheus_SharedStore_AlertsAndDashboardWork: one of two balancers dies, and many
// calls share one connection to the database.
func TestPrometheus_SharedStore_AlertsAndDashboardWork(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "prometheus")
	url := servers.SharedPostgres(t).Database(t)
	m := watch(t, []string{"--store", url, "--node", "a", "--lease", "6s", "--pg-connections", "1"}, nil)
	other := startNode(t, url, "b")
	testkit.Eventually(t, "both balancers are known", func() bool { return strings.Contains(m.client("nodes"), other.grpc) })
	other.Signal(syscall.SIGKILL)
	m.fires("RepartoTasksAdopted", anywhere, nil)
	m.fires("RepartoDatabaseConnectionsBusy", anywhere, func() {
		var calls sync.WaitGroup
		for range 50 {
			calls.Go(func() {
				if _, err := pb.NewTaskServiceClient(m.conn).ListTasks(t.Context(), &pb.ListTasksRequest{}); err != nil {
					t.Error(err)
				}
			})
		}
		calls.Wait()
	})
	m.panelsHaveData(func(row string) bool { return row == sharedRow }, 5)
}

// TestPrometheus_Link_AlertAndDashboardWork: a balancer hands a task over, and then loses
// its connection to RabbitMQ.
func TestPrometheus_Link_AlertAndDashboardWork(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "prometheus")
	relay := servers.NewRelay(t, "127.0.0.1:"+servers.SharedRabbitMQ(t).Port)
	url := "amqp://guest:guest@" + relay.Address
	m := watch(t, []string{"--link", url, "--cluster", t.Name(), "--node", "a"}, nil)
	other := startLinked(t, url, "b")
	startWorker(t, other, "w")
	m.expectNodes(`b +connected `)
	if out := m.client("submit", "echo", "x"); out != "x" {
		t.Errorf("submit prints %q, want x", out)
	}
	for _, expr := range []string{`reparto_link_up == 1`, `reparto_link_peers == 1`, `reparto_tasks_handed_over_total{function="echo"} == 1`} {
		testkit.Eventually(t, expr, func() bool { return len(m.query(expr)) == 1 })
	}
	m.panelsHaveData(func(row string) bool { return row == linkRow }, 5)
	relay.Set(servers.Cut)
	m.fires("RepartoLinkDown", anywhere, nil)
	testkit.Eventually(t, "no balancer is connected", func() bool { return len(m.query(`reparto_link_peers == 0`)) == 1 })
}

func TestPrometheus_FullDisk_StoreDownFires(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "prometheus")
	disk := smallDisk(t)
	m := watch(t, []string{"--store", "file:" + filepath.Join(disk, "data"), "--store-min-free", "67108864"}, nil)
	if err := os.WriteFile(filepath.Join(disk, "filler"), make([]byte, 60<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	m.fires("RepartoStoreDown", anywhere, func() { m.enqueue(1, "f") })
}

// TestPrometheus_DamagedStore_StoreDamagedFires: the balancer was killed, and the end
// of its log is missing.
func TestPrometheus_DamagedStore_StoreDamagedFires(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "prometheus")
	dir := filepath.Join(t.TempDir(), "data")
	b := startBalancer(t, "--store", "file:"+dir)
	if e := enqueued(t, b, &pb.EnqueueTask{Function: "f"}); e.GetError() != nil {
		t.Fatal(e)
	}
	b.Signal(syscall.SIGKILL)
	b.Exit()
	logs, err := filepath.Glob(filepath.Join(dir, "*.seg"))
	if err != nil || len(logs) == 0 {
		t.Fatalf("the store has the logs %q, %v", logs, err)
	}
	if err := os.Truncate(logs[len(logs)-1], 60); err != nil {
		t.Fatal(err)
	}
	m := watch(t, []string{"--store", "file:" + dir}, nil)
	m.fires("RepartoStoreDamaged", anywhere, nil)
}

// TestPrometheus_BalancerWithAuth_ScrapesWithToken: the shipped configuration contains
// a line for the token. watchWith fails if there are no scrapes.
func TestPrometheus_BalancerWithAuth_ScrapesWithToken(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	testkit.Program(t, "prometheus")
	var made struct{ Token, Line string }
	out, code := run(t, "client", "token", "new", "--output", "json")
	if err := json.Unmarshal([]byte(out), &made); err != nil || code != 0 {
		t.Fatal(err, code, out)
	}
	file := filepath.Join(t.TempDir(), "auth.yaml")
	principals := fmt.Sprintf("principals:\n  - {name: prometheus, tokens: [%s], monitor: true}\n", made.Line)
	if err := os.WriteFile(file, []byte(principals), 0o600); err != nil {
		t.Fatal(err)
	}
	m := watchWith(t, []string{"--auth", file}, nil, map[string]string{"monitor.token": made.Token + "\n"})
	if found := m.query(`up{job="reparto"} == 1`); len(found) != 1 {
		t.Errorf("the job is up at %v", found)
	}
}
