package trace_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	oteltrace "go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/client"
	"reparto/internal/server"
	"reparto/internal/server/trace"
	"reparto/worker"
)

// nowhere is an exporter that discards all spans.
type nowhere struct{}

func (nowhere) ExportSpans(context.Context, []sdk.ReadOnlySpan) error { return nil }
func (nowhere) Shutdown(context.Context) error                        { return nil }

// provider samples the given fraction of the traces that start with it. It exports spans
// as a command does: in batches, from a queue of limited size.
func provider(b *testing.B, part float64) *sdk.TracerProvider {
	p := sdk.NewTracerProvider(sdk.WithBatcher(nowhere{}), sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(part))))
	b.Cleanup(func() { _ = p.Shutdown(context.Background()) })
	return p
}

// BenchmarkTasks measures client, balancer and worker in one process, over loopback, with
// 1,024 tasks in flight. All tasks have traces, of which a fraction is sampled.
func BenchmarkTasks(b *testing.B) {
	for _, part := range []float64{-1, 0, 0.01, 0.1, 1} {
		name := "off"
		if part >= 0 {
			name = fmt.Sprintf("sampled=%v%%", 100*part)
		}
		b.Run(name, func(b *testing.B) { benchmarkTasks(b, part) })
	}
}

func benchmarkTasks(b *testing.B, part float64) {
	o := server.Options{Address: "127.0.0.1:0", DrainTimeout: time.Millisecond}
	var tracers oteltrace.TracerProvider
	if part >= 0 {
		p := provider(b, part)
		tracers, o.Dispatch.Tracer = p, trace.NewBalancer(p)
	}
	s, err := server.Listen(o)
	if err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	conn, err := grpc.NewClient(s.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		b.Fatal(err)
	}
	var running sync.WaitGroup
	serve, stop := context.WithCancel(context.Background())
	running.Go(func() { _ = s.Run(serve) })
	registered := make(chan struct{})
	working := make(chan struct{})
	go func() {
		defer close(working)
		_ = worker.Run(ctx, conn, worker.Handlers{"f": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }},
			worker.Options{Slots: 512, Prefetch: 512, TracerProvider: tracers, OnRegistered: func(worker.Registration) { close(registered) }})
	}()
	<-registered
	c, err := client.Dial(s.Addr().String(), client.WithMaxInFlight(1024), client.WithTracerProvider(tracers))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		c.Close()
		cancel()
		<-working
		stop()
		running.Wait()
		conn.Close()
	})
	payload := []byte(strings.Repeat("x", 9))
	b.ReportAllocs()
	b.ResetTimer()
	var done sync.WaitGroup
	done.Add(b.N)
	for range b.N {
		c.SubmitFunc(b.Context(), client.Task{Function: "f", Payload: payload}, func(_ client.Outcome, err error) {
			if err != nil {
				b.Error(err)
			}
			done.Done()
		})
	}
	done.Wait()
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "tasks/s")
}
