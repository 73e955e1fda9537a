package postgres

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"testing"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	"reparto/client"
	"reparto/client/admin"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

var otherBalancer = flag.String("balancer", "", "measure the costs of this program, such as an earlier release")

// cost is what the server does for one task.
type cost struct{ statements, logBytes float64 }

// TestCost_OneTaskAtATime_DoesNotRise keeps new features from taxing the database. Tasks go one at a time,
// since the load of the machine would decide how many share a statement.
func TestCost_OneTaskAtATime_DoesNotRise(t *testing.T) {
	testkit.Long(t)
	const tasks, rounds = 100, 3
	const spareStatements, spareShare = 0.5, 0.04 // one more statement or index entry is too much
	programs := &testkit.Binaries{Programs: []string{"balancer"}}
	defer programs.Remove()
	server := countingServer(t, "ALTER SYSTEM SET full_page_writes = off", "ALTER SYSTEM SET autovacuum = off")
	for _, shape := range []struct {
		name     string
		recorded cost
		run      func(*cluster, int)
	}{
		{"plain", cost{5, 1788}, (*cluster).runInTurn},
		{"awaited", cost{4, 1720}, (*cluster).runAndWait},
		{"waited", cost{6, 2010}, (*cluster).runAfterWaiting},
		{"step", cost{4, 610}, (*cluster).runSteps},
		{"chain", cost{8, 3997}, (*cluster).runChain},
	} {
		t.Run(shape.name, func(t *testing.T) {
			for range rounds { // timers only add to a round, so one within the limits is enough
				c := startCluster(t, programs, server, 1)
				c.resetCounts()
				shape.run(c, tasks)
				now, list := c.costOfEach(tasks, tasks/2)
				t.Logf("%+v:%s", now, list)
				if now.logBytes > 0 && now.statements <= shape.recorded.statements+spareStatements && now.logBytes <= shape.recorded.logBytes*(1+spareShare) {
					return
				}
			}
			t.Errorf("a task costs more than %+v: remove the new work, or record it here and say why", shape.recorded)
		})
	}
}

// countingServer starts a server with pg_stat_statements and these further settings.
func countingServer(t testing.TB, settings ...string) *servers.Postgres {
	server := servers.NewPostgres(t)
	execute(t, server.URL("postgres"), append(settings, "ALTER SYSTEM SET shared_preload_libraries = pg_stat_statements")...)
	server.Stop(t)
	server.Start(t)
	return server
}

// cluster is balancers on one database, each with a client and a worker.
type cluster struct {
	t         testing.TB
	url       string
	observer  *pgx.Conn // its statements are not counted
	balancers []*testkit.Process
	addresses []string
	clients   []*client.Client
}

const homeFunction = "limited"

func echo(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }

// saveSteps saves as many steps as its payload has bytes.
func saveSteps(ctx context.Context, t worker.Task) ([]byte, error) {
	for i := range t.Payload {
		if _, err := worker.Step(ctx, fmt.Sprint("step/", i), func(context.Context) (int, error) { return i, nil }); err != nil {
			return nil, err
		}
	}
	return nil, nil
}

func startCluster(t testing.TB, programs *testkit.Binaries, server *servers.Postgres, nodes int) *cluster {
	c := &cluster{t: t, url: server.Database(t)}
	program := *otherBalancer
	if program == "" {
		program = programs.Path(t, "balancer")
	}
	for i := range nodes {
		p, address := testkit.StartBalancer(t, program, "--store", c.url, "--node", fmt.Sprint("node", i))
		sdk, err := client.Dial(address)
		c.must(err)
		t.Cleanup(func() { _ = sdk.Close() })
		c.balancers, c.clients = append(c.balancers, p), append(c.clients, sdk)
		c.addresses = append(c.addresses, address)
		conn := testkit.Dial(t, address)
		options := worker.Options{ID: fmt.Sprint("echoworker", i), Slots: 1024, Log: slog.New(slog.DiscardHandler)} // the ID is stored, so its length counts
		testkit.Background(t, func(ctx context.Context) error {
			return worker.Run(ctx, conn, worker.Handlers{"echo": echo, homeFunction: echo, "steps": saveSteps}, options)
		})
		_, err = sdk.Run(t.Context(), smallTask) // the worker is connected
		c.must(err)
	}
	var err error
	c.observer, err = pgx.Connect(t.Context(), c.url)
	c.must(err)
	t.Cleanup(func() { _ = c.observer.Close(context.WithoutCancel(t.Context())) })
	_, err = c.observer.Exec(t.Context(), "CREATE EXTENSION pg_stat_statements; SET pg_stat_statements.track = 'none'")
	c.must(err)
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// claimHome gives homeFunction a home, with a limit that is never reached.
func (c *cluster) claimHome() {
	c.must(admin.New(c.clients[0]).SetFunctionLimits(c.t.Context(), homeFunction, admin.FunctionLimits{MaxRunning: 1000, Scope: admin.ScopeCluster}))
}

func (c *cluster) enqueue(node int, t client.DurableTask) string {
	id, err := c.clients[node].Enqueue(c.t.Context(), t)
	c.must(err)
	return id
}

// awaitOutcomes returns when all tasks have finished. A client's wait would read its task only if it came late.
func (c *cluster) awaitOutcomes() {
	testkit.Eventually(c.t, "all tasks have finished", func() (done bool) {
		c.must(c.observer.QueryRow(c.t.Context(), "SELECT NOT EXISTS (SELECT FROM reparto.task)").Scan(&done))
		return done
	})
}

func (c *cluster) runInTurn(tasks int) {
	for range tasks {
		c.enqueue(0, smallTask)
		c.awaitOutcomes()
	}
}

// runAndWait also checks that the caller gets the task as it is stored, although it is not read.
func (c *cluster) runAndWait(tasks int) {
	api := pb.NewTaskServiceClient(testkit.Dial(c.t, c.addresses[0]))
	var last *pb.RunTaskResponse
	for i := range tasks {
		t := &pb.EnqueueTask{Function: smallTask.Function, Payload: smallTask.Payload}
		if i == tasks-1 {
			t.Metadata, t.Key, t.Priority = map[string]string{"colour": "red"}, "k", 2
		}
		var err error
		last, err = api.RunTask(c.t.Context(), &pb.RunTaskRequest{Task: t})
		c.must(err)
	}
	stored, err := api.GetTask(c.t.Context(), &pb.GetTaskRequest{TaskId: last.GetTask().GetTaskId(), View: pb.TaskView_TASK_VIEW_BASIC})
	if c.must(err); !proto.Equal(last.GetTask(), stored.GetTask()) {
		c.t.Errorf("the caller gets %v, and the store has %v", last.GetTask(), stored.GetTask())
	}
}

// runAfterWaiting runs tasks that have waited for the one slot of their worker.
func (c *cluster) runAfterWaiting(tasks int) {
	const function = "slow"
	for range tasks {
		c.enqueue(0, client.DurableTask{Function: function, Payload: smallTask.Payload})
	}
	conn := testkit.Dial(c.t, c.addresses[0])
	options := worker.Options{ID: "slowworker0", Slots: 1, Log: slog.New(slog.DiscardHandler)}
	testkit.Background(c.t, func(ctx context.Context) error {
		return worker.Run(ctx, conn, worker.Handlers{function: echo}, options)
	})
	c.awaitOutcomes()
}

// runSteps runs one task with that many steps.
func (c *cluster) runSteps(steps int) {
	c.enqueue(0, client.DurableTask{Function: "steps", Payload: make([]byte, steps)})
	c.awaitOutcomes()
}

// runChain runs tasks that each get the result of the one before. With several balancers, they take
// turns, which is the worst case: Client.Chain gives all tasks to one.
func (c *cluster) runChain(tasks int) {
	sdk, all := c.clients[0], make([]client.DurableTask, tasks)
	for i := range all {
		all[i].Function = "echo"
	}
	all[0] = smallTask
	_, err := admin.New(sdk).Pause(c.t.Context(), "echo")
	c.must(err)
	var last string
	if len(c.clients) == 1 {
		last, err = sdk.Chain(c.t.Context(), all...)
		c.must(err)
	} else {
		for i, t := range all {
			if i > 0 {
				t.After = client.After{IDs: []string{last}, Pipe: true}
			}
			last = c.enqueue(i%len(c.clients), t)
		}
	}
	_, err = admin.New(sdk).Resume(c.t.Context(), "echo")
	c.must(err)
	_, err = sdk.Wait(c.t.Context(), last)
	c.must(err)
}

func (c *cluster) resetCounts() {
	_, err := c.observer.Exec(c.t.Context(), "SELECT pg_stat_statements_reset()")
	c.must(err)
}

// costOfEach divides the counts among tasks, and lists the statements. A statement that ran at most rare
// times may come from a timer. It is left out, except for its log if it changes tasks.
func (c *cluster) costOfEach(tasks, rare int) (each cost, list string) {
	rows, _ := c.observer.Query(c.t.Context(), `SELECT calls, wal_bytes::float8, total_exec_time, query ~ 'reparto\.(task|outcome|note|edge)' AND query !~ 'UPDATE reparto\.journal',
	left(regexp_replace(query, '\s+', ' ', 'g'), 70)
FROM pg_stat_statements JOIN pg_database d ON d.oid = dbid WHERE datname = current_database() ORDER BY calls DESC`) // rows has the error
	var calls int
	var logBytes, millis float64
	var forTasks bool
	var sql string
	n := float64(tasks)
	_, err := pgx.ForEachRow(rows, []any{&calls, &logBytes, &millis, &forTasks, &sql}, func() error {
		if calls > rare {
			each.statements += float64(calls) / n
		}
		if calls > rare || forTasks {
			each.logBytes += logBytes / n
			list += fmt.Sprintf("\n%6.3f calls %5.0f B %5.0f µs  %s", float64(calls)/n, logBytes/n, 1000*millis/n, sql)
		}
		return nil
	})
	c.must(err)
	return each, list
}
