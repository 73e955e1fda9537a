package client

import (
	"fmt"
	"sync"
	"testing"

	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit/grpconly"
)

// BenchmarkEnqueue measures the SDK with a balancer in the same process that stores tasks
// in memory.
func BenchmarkEnqueue(b *testing.B) {
	for _, callers := range []int{1, 64, 1024} {
		b.Run(fmt.Sprint("in-flight=", callers), func(b *testing.B) {
			c := keeping(b)
			b.ReportAllocs()
			b.ResetTimer()
			var done sync.WaitGroup
			for g := range callers {
				done.Go(func() {
					for range share(b.N, callers, g) {
						if _, err := c.Enqueue(b.Context(), DurableTask{Function: "sum", Payload: []byte("1,2,3,4,5")}); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			done.Wait()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
		})
	}
}

// BenchmarkEnqueueAll has one caller with many tasks.
func BenchmarkEnqueueAll(b *testing.B) {
	c := keeping(b)
	tasks := make([]DurableTask, b.N)
	for i := range tasks {
		tasks[i] = DurableTask{Function: "sum", Payload: []byte("1,2,3,4,5")}
	}
	b.ReportAllocs()
	b.ResetTimer()
	for i, r := range c.EnqueueAll(b.Context(), tasks) {
		if r.Err != nil {
			b.Fatalf("task %d: %v", i, r.Err)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
}

// BenchmarkEnqueueAlone measures the SDK with a balancer that stores nothing.
func BenchmarkEnqueueAlone(b *testing.B) {
	k := newFakeDurable(b)
	k.forget = true
	c := k.client()
	b.ReportAllocs()
	b.ResetTimer()
	var done sync.WaitGroup
	for g := range 1024 {
		done.Go(func() {
			for range share(b.N, 1024, g) {
				if _, err := c.Enqueue(b.Context(), DurableTask{Function: "sum", Payload: []byte("1,2,3,4,5")}); err != nil {
					b.Error(err)
					return
				}
			}
		})
	}
	done.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
}

// keeping returns a Client of a balancer that stores tasks in memory.
func keeping(b *testing.B) *Client {
	b.Helper()
	c, err := Dial(grpconly.Start(b, "127.0.0.1:0", dispatch.Options{Store: memory.New()}).Address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { c.Close() })
	return c
}
