package backlog

import (
	"context"
	"fmt"
	"testing"

	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

// woken is how many of the waiting runs get their signal.
const woken = 10_000

// BenchmarkWaitingRuns lets 5 N runs wait for a signal in the file store, restarts the balancer, and wakes some.
func BenchmarkWaitingRuns(b *testing.B) {
	programs := &testkit.Binaries{Programs: []string{"balancer"}}
	defer programs.Remove()
	r := &run{b: b, programs: programs, store: "file:" + b.TempDir(), tasks: 5 * int64(*tasks)}
	for b.Loop() {
		r.start("a")
		leave := r.receiveSignals()
		r.fillWithRuns()
		r.await(scheduledRuns, r.tasks)
		r.report("fill")
		_ = leave()
		r.balancer.Kill()
		r.start("a")
		r.await(scheduledRuns, r.tasks)
		r.report("start")
		r.receiveSignals()
		r.sendSignals()
		r.await(func(f *admin.Function) int64 { return f.Succeeded }, min(woken, r.tasks))
		r.report("wake")
	}
	b.ReportMetric(0, "ns/op")
}

// receiveSignals connects a worker whose handler returns the first signal.
func (r *run) receiveSignals() (leave func() error) {
	handlers := worker.Handlers{"echo": func(ctx context.Context, _ worker.Task) ([]byte, error) {
		return worker.Receive(ctx, "first", "message")
	}}
	return r.serve(16_384, handlers) // each lingers for a second
}

func runID(number int64) string { return fmt.Sprintf("run-%08d", number) }

func (r *run) fillWithRuns() {
	for done := int64(0); done < r.tasks; done += batch {
		var all []client.DurableTask
		for number := done; number < min(done+batch, r.tasks); number++ {
			all = append(all, client.DurableTask{ID: runID(number), Function: "echo"})
			if r.keyed {
				all[len(all)-1].Key = runID(number)
			}
		}
		r.enqueue(all)
	}
}

// sendSignals chooses runs from all over the store.
func (r *run) sendSignals() {
	var senders errgroup.Group
	senders.SetLimit(64)
	count := min(woken, r.tasks)
	for i := range count {
		senders.Go(func() error {
			_, err := r.client.Send(r.b.Context(), runID(i*r.tasks/count), client.Signal{Name: "message"})
			return err
		})
	}
	if err := senders.Wait(); err != nil {
		r.b.Fatal(err)
	}
}
