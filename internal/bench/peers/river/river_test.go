// Package river compares bulk calls and the outbox with River's, on the same PostgreSQL server:
//
//	go test -bench . -benchtime 10x
//
// Both take turns with groups of tasks. "ratio" is the median rate of Reparto divided by
// that of River. Reparto's tasks go through a balancer, which is a process of its own, by
// gRPC; River's client writes to the database itself. The server waits for its disk.
package river

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// pair has a client of each system.
type pair struct {
	reparto     *client.Client
	river       *river.Client[pgx.Tx]
	address     string // of the balancer
	application string // the URL of River's database
}

type job struct {
	Text string `json:"text"`
}

func (job) Kind() string { return "echo" }

type echo struct{ river.WorkerDefaults[job] }

func (echo) Work(context.Context, *river.Job[job]) error { return nil }

const payload = "123456789"

var dir string // TestMain deletes it

func TestMain(m *testing.M) {
	var err error
	if dir, err = os.MkdirTemp("", "reparto-river-"); err != nil {
		panic(err)
	}
	code := m.Run()
	_ = os.RemoveAll(dir)
	os.Exit(code)
}

// balancer builds the balancer once, and returns its path.
var balancer = sync.OnceValues(func() (path string, err error) {
	path = filepath.Join(dir, "balancer")
	build := exec.Command("go", "build", "-o", path, "./cmd/balancer")
	build.Dir = "../../.." // which has the sums of its modules
	if out, err := build.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	return path, nil
})

func start(b *testing.B, works bool) *pair {
	b.Helper()
	server := servers.NewPostgres(b)
	theirs, ours := server.Database(b), server.Database(b)
	pool, err := pgxpool.New(b.Context(), theirs+"&pool_max_conns=20")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(pool.Close)
	for _, sql := range []string{"ALTER SYSTEM SET fsync = on", "SELECT pg_reload_conf()"} {
		if _, err := pool.Exec(b.Context(), sql); err != nil {
			b.Fatal(err)
		}
	}
	p := &pair{application: theirs}
	p.startRiver(b, pool, works)
	p.startReparto(b, ours, works)
	return p
}

func (p *pair) startRiver(b *testing.B, pool *pgxpool.Pool, works bool) {
	b.Helper()
	driver := riverpgxv5.New(pool)
	migrator, err := rivermigrate.New(driver, nil)
	if err != nil {
		b.Fatal(err)
	}
	if _, err := migrator.Migrate(b.Context(), rivermigrate.DirectionUp, nil); err != nil {
		b.Fatal(err)
	}
	workers := river.NewWorkers()
	river.AddWorker(workers, echo{})
	// As in River's own benchmark.
	p.river, err = river.NewClient(driver, &river.Config{
		Workers: workers, FetchCooldown: 2 * time.Millisecond, FetchPollInterval: 20 * time.Millisecond,
		Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2000}},
	})
	if err != nil {
		b.Fatal(err)
	}
	if !works {
		return
	}
	if err := p.river.Start(b.Context()); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = p.river.Stop(context.WithoutCancel(b.Context())) })
}

func (p *pair) startReparto(b *testing.B, url string, works bool) {
	b.Helper()
	program, err := balancer()
	if err != nil {
		b.Fatal(err)
	}
	p.address = testkit.Start(b, exec.Command(program, "--grpc", "127.0.0.1:0", "--store", url)).WaitLine(`listening for gRPC.*address=(\S+)`)[1]
	if p.reparto, err = client.Dial(p.address); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = p.reparto.Close() })
	if works {
		p.work(b, func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil })
	}
}

// work runs a worker of Reparto for the function echo.
func (p *pair) work(b *testing.B, echo worker.Handler) {
	b.Helper()
	conn, err := grpc.NewClient(p.address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		b.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.WithoutCancel(b.Context()))
	var running sync.WaitGroup
	running.Go(func() {
		if err := worker.Run(ctx, conn, worker.Handlers{"echo": echo}, worker.Options{Slots: 2000}); err != nil {
			b.Error(err)
		}
	})
	b.Cleanup(func() { stop(); running.Wait(); _ = conn.Close() })
}

// compare runs both in turn, and reports the median rates.
func compare(b *testing.B, tasks int, reparto, river func()) {
	var times [2][]time.Duration
	for b.Loop() {
		for i, f := range []func(){reparto, river} {
			began := time.Now()
			f()
			times[i] = append(times[i], time.Since(began))
		}
	}
	var rates [2]float64
	for i, all := range times {
		slices.Sort(all)
		rates[i] = float64(tasks) / all[len(all)/2].Seconds()
	}
	b.ReportMetric(rates[0], "reparto-tasks/s")
	b.ReportMetric(rates[1], "river-tasks/s")
	b.ReportMetric(rates[0]/rates[1], "ratio")
	b.ReportMetric(0, "ns/op")
}

func (p *pair) enqueueMany(b *testing.B, n int) (ids []string) {
	tasks := make([]client.DurableTask, n)
	for i := range tasks {
		tasks[i] = client.DurableTask{Function: "echo", Payload: []byte(payload)}
	}
	for _, r := range p.reparto.EnqueueAll(b.Context(), tasks) {
		if r.Err != nil {
			b.Fatal(r.Err)
		}
		ids = append(ids, r.ID)
	}
	return ids
}

func (p *pair) insertMany(b *testing.B, n int) {
	jobs := make([]river.InsertManyParams, n)
	for i := range jobs {
		jobs[i].Args = job{payload}
	}
	if _, err := p.river.InsertManyFast(b.Context(), jobs); err != nil {
		b.Fatal(err)
	}
}

// BenchmarkEnqueueMany has one caller, which enqueues many tasks with one call.
func BenchmarkEnqueueMany(b *testing.B) {
	p := start(b, false)
	const tasks = 5000
	compare(b, tasks, func() { p.enqueueMany(b, tasks) }, func() { p.insertMany(b, tasks) })
}

// BenchmarkLife is like BenchmarkEnqueueMany, and waits until all tasks have finished.
func BenchmarkLife(b *testing.B) {
	p := start(b, true)
	const tasks = 5000
	finished, cancel := p.river.SubscribeConfig(&river.SubscribeConfig{ChanSize: tasks, Kinds: []river.EventKind{river.EventKindJobCompleted}})
	defer cancel()
	compare(b, tasks, func() {
		ids := p.enqueueMany(b, tasks)
		for _, err := range p.reparto.WaitAll(b.Context(), ids[tasks-256:]) { // the others began earlier
			if err != nil {
				b.Fatal(err)
			}
		}
	}, func() {
		p.insertMany(b, tasks)
		for range tasks {
			<-finished
		}
	})
}
