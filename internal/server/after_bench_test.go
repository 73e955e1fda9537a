package server

import (
	"context"
	"fmt"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit/servers"
	"reparto/worker"
)

// layers returns a graph in which each task waits for some of the layer before it. The last task
// waits for the whole last layer.
func layers(prefix string, depth, width, edges int) (tasks []client.DurableTask) {
	var before []string
	for layer := range depth {
		ids := make([]string, width)
		for i := range ids {
			ids[i] = fmt.Sprint(prefix, layer, "-", i)
			t := client.DurableTask{ID: ids[i], Function: "f"}
			for k := range min(edges, len(before)) {
				t.After.IDs = append(t.After.IDs, before[(i+k)%width])
			}
			tasks = append(tasks, t)
		}
		before = ids
	}
	return append(tasks, client.DurableTask{ID: prefix + "last", Function: "f", After: client.After{IDs: before}})
}

// BenchmarkGraphs measures the tasks per second of a graph, from its first Enqueue to its last
// result, with every write synced. "of-plain" compares that with the same tasks without
// dependencies, in the same run.
func BenchmarkGraphs(b *testing.B) {
	for _, store := range []string{"file", "postgres"} {
		for _, g := range []struct {
			name                string
			depth, width, edges int
		}{{"chain-1000", 999, 1, 1}, {"join-10000", 1, 10_000, 0}, {"layers-20x500", 20, 500, 3}} {
			b.Run(store+"/"+g.name, func(b *testing.B) {
				o := Options{Store: "file:" + b.TempDir()}
				if store == "postgres" {
					o.Store = servers.SharedPostgres(b).Database(b)
				}
				s := namedBalancer(b, "a", o)
				s.work(worker.Handlers{"f": func(context.Context, worker.Task) ([]byte, error) { return []byte("123456789"), nil }}, 512)
				var graph, plain time.Duration
				tasks := 0
				for round := 0; b.Loop(); round++ {
					all := layers(fmt.Sprint("graph", round, "-"), g.depth, g.width, g.edges)
					graph, tasks = graph+runAll(b, s, all), tasks+len(all)
					for i := range all {
						all[i].ID, all[i].After = "plain-"+all[i].ID, client.After{}
					}
					plain += runAll(b, s, all)
				}
				b.ReportMetric(0, "ns/op")
				b.ReportMetric(float64(tasks)/graph.Seconds(), "tasks/s")
				b.ReportMetric(plain.Seconds()/graph.Seconds(), "of-plain")
			})
		}
	}
}

// runAll enqueues tasks, and returns how long it took until the last has its result and no other is left.
func runAll(b *testing.B, s *linked, tasks []client.DurableTask) time.Duration {
	began := time.Now()
	for _, e := range s.EnqueueAll(b.Context(), tasks) {
		if e.Err != nil {
			b.Fatal(e.Err)
		}
	}
	if _, err := s.Wait(b.Context(), tasks[len(tasks)-1].ID); err != nil {
		b.Fatal(err)
	}
	for info := s.s.dispatch.Info(); info.Queued+info.Scheduled+info.Running > 0; info = s.s.dispatch.Info() {
		time.Sleep(time.Millisecond)
	}
	return time.Since(began)
}
