package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"reparto/client"
	"reparto/internal/test/testkit"
)

// TestRollingRestart_UnderLoad_NoErrors restarts the workers one after another, and the balancer, while
// clients submit tasks. Clients of the SDK see no errors, and no task runs twice.
func TestRollingRestart_UnderLoad_NoErrors(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	runs := filepath.Join(t.TempDir(), "runs")
	args := []string{"--store", "file:" + t.TempDir(), "--legacy-clients", "", "--legacy-workers", ""}
	b := startBalancer(t, args...)
	hire := func(i int) *testkit.Process {
		// Each run appends its payload to the file.
		return startWorker(t, b, fmt.Sprint("w", i), "--slots", "4", "--exec", "job=tee -a "+runs)
	}
	var workers [3]*testkit.Process
	for i := range workers {
		workers[i] = hire(i)
	}
	c, err := client.Dial(b.grpc)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	l := load{t: t, c: c}
	l.start("submitted", 6, l.submit)
	l.start("enqueued", 2, l.enqueue)
	goOn := func() { // wait until 40 more tasks are done
		t.Helper()
		want := l.done.Load() + 40
		testkit.Eventually(b.t, "clients go on", func() bool { return l.done.Load() >= want })
	}
	stop := func(p *testkit.Process) {
		t.Helper()
		p.Signal(syscall.SIGTERM)
		if code := p.Exit(); code != 0 {
			t.Errorf("%s ended with %d; want 0", p.Cmd.Path, code)
		}
	}
	for range testkit.Scale(1, 2) {
		goOn()
		for i := range workers {
			stop(workers[i])
			workers[i] = hire(i)
			goOn()
		}
		stop(b.Process)
		b = startBalancerAt(t, b.grpc, args...)
		testkit.Eventually(b.t, "all workers are back", func() bool { return b.info().GetWorkers() == int64(len(workers)) })
		goOn()
	}
	asked := l.end()

	raw, err := os.ReadFile(runs)
	if err != nil {
		t.Fatal(err)
	}
	ran := map[string]int{}
	for line := range strings.Lines(string(raw)) {
		ran[strings.TrimSpace(line)]++
	}
	for _, task := range asked {
		if ran[task] != 1 {
			t.Errorf("task %s ran %d times", task, ran[task])
		}
	}
	t.Logf("%d tasks", len(asked))
}

// load is a number of clients that each run one task after another.
type load struct {
	t       *testing.T
	c       *client.Client
	stopped atomic.Bool
	running sync.WaitGroup
	done    atomic.Int64

	mu    sync.Mutex
	asked []string
}

func (l *load) start(kind string, n int, do func(ctx context.Context, task string) ([]byte, error)) {
	for i := range n {
		l.running.Go(func() {
			for k := 0; !l.stopped.Load(); k++ {
				task := fmt.Sprintf("%s-%d-%d", kind, i, k)
				l.mu.Lock()
				l.asked = append(l.asked, task)
				l.mu.Unlock()
				ctx, cancel := context.WithTimeout(l.t.Context(), testkit.Patience)
				out, err := do(ctx, task)
				cancel()
				if err != nil || strings.TrimSpace(string(out)) != task {
					l.t.Errorf("task %s: %q, %v", task, out, err)
					return
				}
				l.done.Add(1)
			}
		})
	}
}

// end stops the load, waits for its tasks, and returns all tasks that were requested.
func (l *load) end() []string {
	l.stopped.Store(true)
	l.running.Wait()
	return l.asked
}

func (l *load) submit(ctx context.Context, task string) ([]byte, error) {
	out, err := l.c.Submit(ctx, client.Task{Function: "job", Payload: []byte(task + "\n"), Timeout: testkit.Patience})
	return out.Result, err
}

func (l *load) enqueue(ctx context.Context, task string) ([]byte, error) {
	id, err := l.c.Enqueue(ctx, client.DurableTask{Function: "job", Payload: []byte(task + "\n")})
	if err != nil {
		return nil, err
	}
	out, err := l.c.Wait(ctx, id)
	return out.Result, err
}
