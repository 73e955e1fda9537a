//go:build unix

package replace

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli/doctor"
	"reparto/internal/server"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

var pastDeploys = flag.Int("deploys", 1000, "how many deploys BenchmarkManyDeploys makes before it measures")

// A history is a database whose lone balancer is replaced again and again, each time under a new name. Each balancer
// leaves a reminder and a waiting run. The balancers run in this process, so that a deploy takes little time.
type history struct {
	t       testing.TB
	url     string
	current *generation
	started int

	reminders, runs []string
}

// A generation is one balancer of a history.
type generation struct {
	*client.Client
	address          string
	stop, stopWorker func()
}

func newHistory(t testing.TB, url string) *history {
	h := &history{t: t, url: url}
	h.current = h.start()
	h.work()
	return h
}

// untilStopped runs f until the returned function is called, or the test ends.
func (h *history) untilStopped(f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(h.t.Context()))
	ended := make(chan error, 1)
	go func() { ended <- f(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			h.t.Error(err)
		}
	})
	h.t.Cleanup(stop)
	return stop
}

func (h *history) start() *generation {
	h.started++
	s, err := server.Listen(server.Options{
		Address: "127.0.0.1:0", Store: h.url, DrainTimeout: testkit.Patience,
		Cluster: server.Cluster{Node: fmt.Sprint("container-", h.started), OneAddress: true},
	})
	check(h.t, err)
	g := &generation{address: s.Addr().String()}
	g.Client, err = client.Dial(g.address)
	check(h.t, err)
	g.stop = h.untilStopped(func(ctx context.Context) error {
		defer g.Close()
		return s.Run(ctx)
	})
	_, err = admin.New(g.Client).Nodes(h.t.Context()) // like a platform, wait until it answers
	check(h.t, err)
	return g
}

// work starts a worker at the current balancer.
func (h *history) work() {
	handlers := worker.Handlers{
		"job": func(context.Context, worker.Task) ([]byte, error) { return nil, nil },
		"run": func(ctx context.Context, _ worker.Task) ([]byte, error) { return worker.Receive(ctx, "wait", "go") },
	}
	conn := testkit.Dial(h.t, h.current.address, worker.DialOptions(nil)...)
	h.current.stopWorker = h.untilStopped(func(ctx context.Context) error {
		defer conn.Close()
		return worker.Run(ctx, conn, handlers, worker.Options{Slots: 1})
	})
}

func (h *history) enqueue(task client.DurableTask) string {
	id, err := h.current.Enqueue(h.t.Context(), task)
	check(h.t, err)
	return id
}

func (h *history) await(id string) {
	ctx, cancel := context.WithTimeout(h.t.Context(), 10*testkit.Patience)
	defer cancel()
	_, err := h.current.Wait(ctx, id)
	check(h.t, err)
}

// job returns the time from an enqueue to its outcome.
func (h *history) job() time.Duration {
	began := time.Now()
	h.await(h.enqueue(client.DurableTask{Function: "job"}))
	return time.Since(began)
}

// leaveTasks adds a reminder and a run that waits for a signal.
func (h *history) leaveTasks() {
	h.reminders = append(h.reminders, h.enqueue(client.DurableTask{Function: "job", Delay: 30 * 24 * time.Hour}))
	run := h.enqueue(client.DurableTask{Function: "run"})
	h.runs = append(h.runs, run)
	testkit.Eventually(h.t, "the run waits", func() bool {
		info, err := h.current.Get(h.t.Context(), run)
		return err == nil && len(info.AwaitedSignals) > 0
	})
}

// deploy returns the time from the start of the next balancer until that has the oldest reminder, and has run a job
// that the previous one has left queued.
func (h *history) deploy() time.Duration {
	h.leaveTasks()
	old := h.current
	old.stopWorker()
	queued := h.enqueue(client.DurableTask{Function: "job"})
	began := time.Now()
	h.current = h.start()
	old.stop()
	h.work()
	h.await(queued)
	testkit.Eventually(h.t, "the oldest reminder is adopted", func() bool {
		_, err := h.current.Reschedule(h.t.Context(), h.reminders[0], client.NewTime{Delay: 30 * 24 * time.Hour})
		return err == nil
	})
	return time.Since(began)
}

// finish lets all reminders and runs succeed.
func (h *history) finish() {
	for _, id := range h.reminders {
		testkit.Eventually(h.t, "a reminder gets its new time", func() bool {
			_, err := h.current.Reschedule(h.t.Context(), id, client.NewTime{Delay: time.Millisecond})
			return err == nil
		})
		h.await(id)
	}
	for _, id := range h.runs {
		_, err := h.current.Send(h.t.Context(), id, client.Signal{Name: "go"})
		check(h.t, err)
		h.await(id)
	}
}

// journals returns how many node journals the database has.
func (h *history) journals() (n int) {
	conn, err := pgx.Connect(h.t.Context(), h.url)
	check(h.t, err)
	defer conn.Close(h.t.Context())
	check(h.t, conn.QueryRow(h.t.Context(), "SELECT count(*) FROM reparto.journal").Scan(&n))
	return n
}

func TestDeploys_EachLeavesWaitingTasks_JournalsDoNotPileUp(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	h := newHistory(t, servers.SharedPostgres(t).Database(t))
	for range 8 {
		h.deploy()
	}
	testkit.Eventually(t, "few journals are left", func() bool { return h.journals() <= 4 })
	h.finish()
}

func TestDoctor_JournalsHavePiledUp_ItsCureWorks(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	h := newHistory(t, servers.SharedPostgres(t).Database(t))
	h.leaveTasks()
	h.current.stopWorker()
	h.current.stop()
	// Each reminder gets a journal of its own, as if its balancer had been killed.
	h.current = h.start()
	for range 30 {
		h.reminders = append(h.reminders, h.enqueue(client.DurableTask{Function: "job", Delay: time.Hour}))
	}
	h.current.stop()
	conn, err := pgx.Connect(t.Context(), h.url)
	check(t, err)
	defer conn.Close(t.Context())
	for _, id := range h.reminders[1:] {
		_, err := conn.Exec(t.Context(), `WITH j AS (
			INSERT INTO reparto.journal (name, epoch, beat, holder_name, address, build, since)
			VALUES ('killed', 1, 1, 'killed', '', '', now()) RETURNING id)
			UPDATE reparto.task SET journal = (SELECT id FROM j) WHERE id = $1`, id)
		check(t, err)
	}
	warns := func() bool {
		report := doctor.ExamineDatabase(t.Context(), h.url, "", func(doctor.Finding) {})
		return slices.ContainsFunc(report.Findings, func(f doctor.Finding) bool { return f.Check == "journals" })
	}
	h.current = h.start()
	for _, id := range h.reminders { // so that all are adopted
		_, err := h.current.Reschedule(t.Context(), id, client.NewTime{Delay: time.Hour})
		check(t, err)
	}
	if !warns() {
		t.Fatalf("no warning with %d journals", h.journals())
	}

	h.current.stop()
	h.current = h.start()

	testkit.Eventually(t, "the warning is gone", func() bool { return !warns() })
	h.work()
	h.finish()
}

// BenchmarkManyDeploys compares a database after -deploys deploys with one after three. It reports the medians of jobs
// and deploys that it makes in turn on both.
//
//	go test -C internal/lab ./replace -run '^$' -bench ManyDeploys -benchtime 15x -timeout 1h
func BenchmarkManyDeploys(b *testing.B) {
	postgres := servers.NewPostgres(b)
	both := []*history{newHistory(b, postgres.Database(b)), newHistory(b, postgres.Database(b))}
	for i, deploys := range []int{3, *pastDeploys} {
		for range deploys {
			both[i].deploy()
		}
	}
	var jobs, deploys [2][]time.Duration
	for b.Loop() {
		for i, h := range both {
			deploys[i] = append(deploys[i], h.deploy())
		}
		for range 50 {
			for i, h := range both {
				jobs[i] = append(jobs[i], h.job())
			}
		}
	}
	for name, times := range map[string][2][]time.Duration{"job": jobs, "deploy": deploys} {
		first, later := medianMillis(times[0]), medianMillis(times[1])
		b.ReportMetric(first, "ms/first-"+name)
		b.ReportMetric(later, "ms/later-"+name)
		b.ReportMetric(later/first, "×"+name)
	}
	b.ReportMetric(float64(both[1].journals()), "journals")
	b.ReportMetric(0, "ns/op")
}

func medianMillis(times []time.Duration) float64 {
	slices.Sort(times)
	return times[len(times)/2].Seconds() * 1000
}
