package server

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// sharing starts n balancers on a new database, and returns when they know each other.
func sharing(t testing.TB, n int, o Options) (all []*linked) {
	t.Helper()
	o.Store = servers.SharedPostgres(t).Database(t)
	for i := range n {
		all = append(all, namedBalancer(t, fmt.Sprint("b", i), o))
	}
	for _, b := range all {
		testkit.Eventually(t, "the balancers know each other", func() bool { return len(b.s.cluster.Nodes()) == n })
	}
	return all
}

// homeFirst sets limits, and moves the balancer that is the function's home to the front.
func homeFirst(t testing.TB, all []*linked, function string, l admin.FunctionLimits) {
	t.Helper()
	if err := admin.New(all[0].Client).SetFunctionLimits(t.Context(), function, l); err != nil {
		t.Fatal(err)
	}
	for i, b := range all {
		if b.s.dispatch.Homes()[function].Here {
			all[0], all[i] = b, all[0]
			return
		}
	}
	t.Fatalf("function %s has no home", function)
}

// inTurns runs the loads in turns, and returns the median rate of each, and of its ratio to the
// first.
func inTurns(b *testing.B, loads ...func(time.Duration) float64) (rates, ratios []float64) {
	all, relative := make([][]float64, len(loads)), make([][]float64, len(loads))
	for round := 0; b.Loop(); round++ {
		for k := range loads {
			i := (k + round) % len(loads) // each is first in turn
			all[i] = append(all[i], loads[i](250*time.Millisecond))
		}
		for i := range loads {
			relative[i] = append(relative[i], all[i][round]/all[0][round])
		}
	}
	b.ReportMetric(0, "ns/op")
	for i := range loads {
		rates, ratios = append(rates, median(all[i])), append(ratios, median(relative[i]))
	}
	return rates, ratios
}

// BenchmarkHomeEnqueue compares Enqueue at the home of a function with Enqueue at another
// balancer: the time of a single call, and the rate with 1,024 callers.
func BenchmarkHomeEnqueue(b *testing.B) {
	for _, callers := range []int{1, 1024} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			all := sharing(b, 2, Options{})
			homeFirst(b, all, "f", admin.FunctionLimits{Scope: admin.ScopeCluster})
			at := func(s *linked) func(time.Duration) float64 {
				return closedLoop(callers, func() error {
					_, err := s.Enqueue(b.Context(), client.DurableTask{Function: "f", Payload: []byte("123456789")})
					if err != nil {
						b.Error(err)
					}
					return err
				})
			}
			rates, ratios := inTurns(b, at(all[0]), at(all[1]))
			b.ReportMetric(rates[0], "home-tasks/s")
			b.ReportMetric(rates[1], "forwarded-tasks/s")
			b.ReportMetric(ratios[1], "forwarded/home")
			if callers == 1 {
				b.ReportMetric(1000/rates[1]-1000/rates[0], "added-ms")
			}
		})
	}
}

// BenchmarkHomeLimitNotReached compares the rate of Run for a function without limits with that for
// one whose limit for the cluster is never reached, at its home. "same/plain" compares two
// functions without limits, and so shows the error of the measurement.
func BenchmarkHomeLimitNotReached(b *testing.B) {
	all := sharing(b, 2, Options{})
	homeFirst(b, all, "limited", admin.FunctionLimits{Scope: admin.ScopeCluster, MaxRunning: 100_000})
	all[0].work(worker.Handlers{"plain": quick, "same": quick, "limited": quick}, 1024)
	of := func(function string) func(time.Duration) float64 {
		return closedLoop(512, func() error {
			_, err := all[0].Run(b.Context(), client.DurableTask{Function: function, Payload: []byte("123456789")})
			if err != nil {
				b.Error(err)
			}
			return err
		})
	}
	_, ratios := inTurns(b, of("plain"), of("same"), of("limited"))
	b.ReportMetric(ratios[1], "same/plain")
	b.ReportMetric(ratios[2], "limited/plain")
}

// BenchmarkHomeRate counts how many tasks begin in a second under a rate of 50/s for the cluster,
// while each balancer gets tasks and has free workers.
func BenchmarkHomeRate(b *testing.B) {
	for n := 1; n <= 5; n++ {
		b.Run(fmt.Sprint("balancers=", n), func(b *testing.B) {
			all := sharing(b, n, Options{})
			homeFirst(b, all, "f", admin.FunctionLimits{Scope: admin.ScopeCluster, Rate: admin.Rate{Count: 50, Per: time.Second}})
			var begun atomic.Int64
			refill := func(each int) {
				tasks := make([]client.DurableTask, each)
				for i := range tasks {
					tasks[i].Function = "f"
				}
				for _, s := range all {
					if err := s.EnqueueAll(b.Context(), tasks)[0].Err; err != nil {
						b.Fatal(err)
					}
				}
			}
			for _, s := range all {
				s.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { begun.Add(1); return nil, nil }}, 16)
			}
			refill(100)
			testkit.Eventually(b, "the first burst is over", func() bool { return begun.Load() > 20 })
			began, before := time.Now(), begun.Load()
			for b.Loop() {
				refill(60)
				time.Sleep(time.Second)
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(begun.Load()-before)/time.Since(began).Seconds(), "tasks/s")
		})
	}
}
