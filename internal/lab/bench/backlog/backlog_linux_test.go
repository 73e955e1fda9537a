// Package backlog measures a balancer with 512 MiB and otherwise default flags. In each store, it fills
// a backlog of N and of 10 N tasks, restarts the balancer, has another one adopt the tasks, and drains them:
//
//	go test -C internal/lab ./bench/backlog -bench . -benchtime 1x -timeout 0 [-tasks N]
//
// docs/benchmarks.md has the results.
package backlog

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

var (
	tasks = flag.Int("tasks", 200_000, "the smaller backlog")
	keys  = flag.Int("keys", 0, "how many keys the tasks have")
)

const (
	batch = 5000
	// patience is how long a phase may make no progress.
	patience = 10 * time.Minute
)

func BenchmarkBacklog(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer", "worker"}}
	defer programs.Remove()
	for _, kind := range []string{"file", "postgres"} {
		for _, n := range []int{*tasks, 10 * *tasks} {
			b.Run(fmt.Sprintf("%s/%d", kind, n), func(b *testing.B) {
				r := &run{b: b, programs: programs, store: "file:" + b.TempDir(), tasks: int64(n)}
				if r.shared = kind == "postgres"; r.shared {
					r.store = servers.NewPostgres(b).Database(b)
				}
				for b.Loop() {
					r.measure()
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

// run is one store and the balancer that is measured.
type run struct {
	b        *testing.B
	programs *testkit.Binaries
	program  string // another balancer than that of programs, or empty
	store    string
	shared   bool
	keyed    bool // each run has its own key
	unique   bool // each task has a unique value
	memory   int  // 0: 512 MiB
	tasks    int64

	balancer *testkit.Process
	address  string
	client   *client.Client
	reported time.Duration // the balancer's processor time in earlier phases
}

func (r *run) measure() {
	queued := func(f *admin.Function) int64 { return f.Queued }
	r.start("a")
	r.fill()
	r.report("fill")
	r.balancer.Kill()
	r.start("a")
	r.await(queued, r.tasks)
	r.report("start")
	if holder := r.balancer; r.shared {
		r.start("b")
		holder.Kill()
		r.await(queued, r.tasks)
		r.report("adopt")
	}
	r.list()
	r.report("list")
	worker := testkit.Start(r.b, exec.Command(r.programs.Path(r.b, "worker"), "--balancer", r.address, "--slots=4096"))
	defer worker.Kill()
	r.await(func(f *admin.Function) int64 { return f.Succeeded }, r.tasks)
	r.report("drain")
}

// start starts a balancer, and waits until it answers.
func (r *run) start(node string) {
	r.address, r.reported = testkit.FreePort(r.b), 0
	args := []string{"--grpc", r.address, "--http=", "--legacy-clients=", "--legacy-workers=", "--store", r.store, "--memory", strconv.Itoa(cmp.Or(r.memory, 512<<20))}
	if r.shared {
		args = append(args, "--node", node)
	}
	r.balancer = testkit.Start(r.b, exec.Command(cmp.Or(r.program, r.programs.Path(r.b, "balancer")), args...))
	c, err := client.Dial(r.address)
	if err != nil {
		r.b.Fatal(err)
	}
	r.b.Cleanup(func() { _ = c.Close() })
	r.client = c
	r.await(func(*admin.Function) int64 { return 0 }, 0)
}

// fill enqueues one task that no worker offers, and then the backlog, with payloads of 100 bytes.
func (r *run) fill() {
	r.enqueue([]client.DurableTask{{Function: "other"}})
	all, payload := make([]client.DurableTask, batch), bytes.Repeat([]byte("x"), 100)
	for done := 0; done < int(r.tasks); done += batch {
		for i := range all {
			if all[i] = (client.DurableTask{Function: "echo", Payload: payload}); *keys > 0 {
				all[i].Key = strconv.Itoa((done + i) % *keys)
			}
			if r.unique {
				all[i].Unique = strconv.Itoa(done + i)
			}
		}
		r.enqueue(all[:min(batch, int(r.tasks)-done)])
	}
}

// enqueue repeats the tasks that fail, as they do if a busy machine lets a write run out of time.
func (r *run) enqueue(all []client.DurableTask) {
	for began := time.Now(); ; time.Sleep(time.Second) {
		var again []client.DurableTask
		var err error
		for i, e := range r.client.EnqueueAll(r.b.Context(), all) {
			if e.Err != nil {
				again, err = append(again, all[i]), e.Err
				again[len(again)-1].ID = e.ID
			}
		}
		if all = again; err == nil {
			return
		}
		if r.b.Logf("%d tasks have failed: %v", len(all), err); time.Since(began) > patience {
			r.b.FailNow()
		}
	}
}

// list asks 100 times for the running tasks, and for those of the other function.
func (r *run) list() {
	for range 100 {
		for want, f := range []client.Filter{{State: client.Running}, {Function: "other"}} {
			if found, next, err := r.client.ListPage(r.b.Context(), f, client.PageOptions{}); err != nil || len(found) != want || next != "" {
				r.b.Errorf("%+v: %d tasks, next %q, error %v", f, len(found), next, err)
				return
			}
		}
	}
}

// await waits until a number of the backlog's function has a value.
func (r *run) await(number func(*admin.Function) int64, want int64) { r.awaitOf("echo", number, want) }

func (r *run) awaitOf(function string, number func(*admin.Function) int64, want int64) {
	last, changed := int64(0), time.Now()
	for ; time.Since(changed) < patience; time.Sleep(time.Second) {
		got := int64(0)
		for f, err := range admin.New(r.client).Functions(r.b.Context()) {
			if err != nil {
				got = -1
			} else if f.Name == function {
				got = number(&f)
			}
		}
		if got == want {
			return
		}
		if got != last {
			last, changed = got, time.Now()
		}
	}
	r.b.Fatalf("the balancer counts %d tasks, want %d", last, want)
}

// report reports the balancer's processor time in a phase, and its most memory so far.
func (r *run) report(phase string) {
	cpu, mib := r.cpu()-r.reported, r.peakMiB()
	r.reported += cpu
	r.b.ReportMetric(cpu.Seconds(), phase+"-cpu-s")
	r.b.ReportMetric(mib, phase+"-MiB")
	r.b.Logf("%s: %v, %.0f MiB", phase, cpu, mib)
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
