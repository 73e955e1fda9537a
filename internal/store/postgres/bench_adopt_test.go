package postgres

import (
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/store/storetest"
	"reparto/internal/test/testkit"
)

// BenchmarkAdoption lets a balancer adopt 500,000 tasks while a client submits a task
// every 2 ms. The bare program selects the same rows beside the same client. Run it with
// -benchtime 1x.
func BenchmarkAdoption(b *testing.B) {
	const tasks, group = 500_000, 5000
	programs := &testkit.Binaries{Programs: []string{"balancer", "worker"}}
	defer programs.Remove()
	programs.Path(b, "balancer") // a build may take longer than the lease
	for b.Loop() {
		s, bare, _ := openBeside(b)
		for n := range tasks / group {
			changes := newTasks(group)
			for i, c := range changes {
				c.Record.Seq, c.Record.Priority = uint64(1+n*group+i), task.DefaultPriority
			}
			storetest.Write(b, s, changes...)
		}
		if err := s.countTasks(b.Context()); err != nil { // as a balancer does each minute
			b.Fatal(err)
		}
		url := bare.Config().ConnString()
		execute(b, url, "VACUUM ANALYZE reparto.task", "CHECKPOINT")
		sdk, balancer := startBalancer(b, programs, url, true)
		var selecting, adopting time.Duration
		besideSelect := submitDuring(b, sdk, func() {
			began := time.Now()
			selectBare(b, bare, s.own, tasks)
			selecting = time.Since(began)
		})
		besideAdoption := submitDuring(b, sdk, func() {
			closeStore(b, s)
			var err error
			if adopting, err = time.ParseDuration(balancer.WaitLine(`tasks adopted.*tasks=500000.*took=(\S+)`)[1]); err != nil {
				b.Fatal(err)
			}
		})
		b.ReportMetric(adopting.Seconds(), "s")
		b.ReportMetric(adopting.Seconds()/selecting.Seconds(), "×bare")
		b.ReportMetric(besideAdoption[len(besideAdoption)*99/100].Seconds()*1e3, "p99-submit-ms")
		b.ReportMetric(slices.Max(besideAdoption).Seconds()*1e3, "max-submit-ms")
		b.ReportMetric(slices.Max(besideSelect).Seconds()*1e3, "bare-max-submit-ms")
	}
	b.ReportMetric(0, "ns/op")
}

// submitDuring submits tasks while f runs, and returns how long they took, in ascending order.
func submitDuring(b *testing.B, c *client.Client, f func()) (times []time.Duration) {
	submit := func() time.Duration {
		began := time.Now()
		if _, err := c.Submit(b.Context(), client.Task{Function: "echo"}); err != nil {
			b.Error(err)
		}
		return time.Since(began)
	}
	submit() // waits for the worker
	var done atomic.Bool
	var submitting sync.WaitGroup
	submitting.Go(func() {
		for tick := time.Tick(2 * time.Millisecond); !done.Load() && !b.Failed(); <-tick {
			times = append(times, submit())
		}
	})
	f()
	done.Store(true)
	submitting.Wait()
	slices.Sort(times)
	return times
}
