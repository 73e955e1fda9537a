// Package backlog measures a balancer with 512 MiB and a backlog of N and 10 N tasks, in each store:
//
//	go test ./internal/bench/backlog -bench . -timeout 1h [-tasks N]
//
// docs/operate/sizing.md has the results.
package backlog

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

var (
	tasks = flag.Int("tasks", 200_000, "the smaller backlog; at least 150,000")
	keys  = flag.Int("keys", 0, "how many keys the tasks have")
)

const (
	batch = 5000
	// small is a backlog that is all in memory. The rate of a large one is measured between two
	// tasks that are cold.
	small, firstCold, lastCold = 40_000, 60_000, 140_000
)

func BenchmarkBacklog(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer", "worker"}}
	defer programs.Remove()
	for _, kind := range []string{"file", "postgres"} {
		for _, n := range []int{*tasks, 10 * *tasks} {
			b.Run(fmt.Sprintf("%s/%d", kind, n), func(b *testing.B) {
				r := &run{b: b, programs: programs, store: "file:" + b.TempDir()}
				if kind == "postgres" {
					r.server = servers.NewPostgres(b)
					r.store = r.server.Database(b)
				}
				for b.Loop() {
					r.measure(n)
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// run is one store and the balancer that uses it.
type run struct {
	b        *testing.B
	programs *testkit.Binaries
	store    string
	server   *servers.Postgres // nil for the file store

	balancer *testkit.Process
	address  string
	client   *client.Client
}

func (r *run) measure(n int) {
	b := r.b
	r.start()
	ids := r.enqueue(small)
	smallRate, smallCPU := r.drain(ids[batch], ids[small-1])
	began := time.Now()
	ids = r.enqueue(n)
	b.ReportMetric(float64(n)/time.Since(began).Seconds(), "enqueued/s")
	b.ReportMetric(r.peakMiB(), "filling-MiB")
	r.balancer.Kill()
	statements := r.countStatements()
	began = time.Now()
	r.start()
	b.ReportMetric(time.Since(began).Seconds(), "start-s")
	b.ReportMetric(r.cpu().Seconds(), "start-cpu-s")
	b.ReportMetric(r.peakMiB(), "start-MiB")
	if r.server != nil {
		b.ReportMetric(float64(statements()), "start-statements")
	}
	if loaded := r.balancer.WaitLine(`durable tasks loaded.* tasks=(\d+)`)[1]; loaded != strconv.Itoa(n) {
		b.Fatalf("the balancer counts %s of %d tasks", loaded, n)
	}
	rate, cpu := r.drain(ids[firstCold], ids[lastCold])
	rate, cpu = rate*(lastCold-firstCold), cpu/(lastCold-firstCold)
	b.ReportMetric(rate, "drained/s")
	b.ReportMetric(rate/(smallRate*(small-batch)), "×small-rate")
	b.ReportMetric(cpu/(smallCPU/(small-batch)), "×small-cpu")
	b.ReportMetric(r.peakMiB(), "draining-MiB")
}

func (r *run) start() {
	r.balancer, r.address = testkit.StartBalancer(r.b, r.programs.Path(r.b, "balancer"), "--store", r.store,
		"--memory", strconv.Itoa(512<<20), "--max-durable-tasks", "100000000", "--max-function-keys", "1000000", "--store-limit", "1m")
	c, err := client.Dial(r.address)
	if err != nil {
		r.b.Fatal(err)
	}
	r.b.Cleanup(func() { _ = c.Close() })
	r.client = c
}

// enqueue enqueues n tasks of 100 bytes, and returns the IDs up to lastCold.
func (r *run) enqueue(n int) (ids []string) {
	all := make([]client.DurableTask, batch)
	for done := 0; done < n; done += batch {
		for i := range all {
			if all[i] = (client.DurableTask{Function: "echo", Payload: bytes.Repeat([]byte("x"), 100)}); *keys > 0 {
				all[i].Key = strconv.Itoa((done + i) % *keys)
			}
		}
		for _, e := range r.client.EnqueueAll(r.b.Context(), all[:min(batch, n-done)]) {
			if e.Err != nil {
				r.b.Fatal(e.Err)
			}
			if len(ids) <= lastCold {
				ids = append(ids, e.ID)
			}
		}
	}
	return ids
}

// drain runs a worker until the task last has finished. It returns the reciprocal of the seconds since
// the task first did, and the balancer's processor time meanwhile.
func (r *run) drain(first, last string) (perSecond, cpuSeconds float64) {
	worker := testkit.Start(r.b, exec.Command(r.programs.Path(r.b, "worker"), "--balancer", r.address, "--slots=1024"))
	defer worker.Kill()
	wait := func(id string) (time.Time, time.Duration) {
		if _, err := r.client.Wait(r.b.Context(), id); err != nil {
			r.b.Fatal(err)
		}
		return time.Now(), r.cpu()
	}
	began, before := wait(first)
	ended, after := wait(last)
	time.Sleep(time.Second) // for the tasks that run beside the last
	return 1 / ended.Sub(began).Seconds(), (after - before).Seconds()
}

func (r *run) proc(name string) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/%s", r.balancer.Cmd.Process.Pid, name))
	if err != nil {
		r.b.Fatal(err)
	}
	return string(text)
}

func (r *run) peakMiB() float64 {
	kib, _ := strconv.ParseFloat(regexp.MustCompile(`VmHWM:\s+(\d+)`).FindStringSubmatch(r.proc("status"))[1], 64)
	return kib / 1024
}

func (r *run) cpu() (sum time.Duration) {
	const user, tick = 13, 10 * time.Millisecond // the system's time follows
	for _, field := range strings.Fields(r.proc("stat"))[user : user+2] {
		ticks, _ := strconv.Atoi(field)
		sum += time.Duration(ticks) * tick
	}
	return sum
}

// countStatements has PostgreSQL log all statements until the returned function counts them.
func (r *run) countStatements() func() int {
	if r.server == nil {
		return nil
	}
	logStatements := func(which string) int {
		conn, err := pgx.Connect(r.b.Context(), r.store)
		if err != nil {
			r.b.Fatal(err)
		}
		defer func() { _ = conn.Close(r.b.Context()) }()
		log, err := os.ReadFile(filepath.Join(r.server.Dir, "log"))
		for _, sql := range []string{"ALTER SYSTEM SET log_statement = '" + which + "'", "SELECT pg_reload_conf()"} {
			if err == nil {
				_, err = conn.Exec(r.b.Context(), sql)
			}
		}
		if err != nil {
			r.b.Fatal(err)
		}
		return len(regexp.MustCompile(`LOG: +(statement|execute)`).FindAll(log, -1))
	}
	before := logStatements("all")
	return func() int { return logStatements("none") - before }
}
