package grpcservices

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/wrapperspb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/worker"
)

// way is one way to make a call, with its measurements.
type way struct {
	name  string
	call  func() error
	total time.Duration
	calls []time.Duration
}

// callsPerRound is small, so that all ways meet the same disturbances.
const callsPerRound = 512

func (w *way) round(b *testing.B, callers int) {
	took, began := make([]time.Duration, callsPerRound), time.Now()
	var running sync.WaitGroup
	for part := range slices.Chunk(took, callsPerRound/callers) {
		running.Go(func() {
			for i := range part {
				sent := time.Now()
				if err := w.call(); err != nil {
					b.Error(err)
				}
				part[i] = time.Since(sent)
			}
		})
	}
	running.Wait()
	w.total, w.calls = w.total+time.Since(began), append(w.calls, took...)
}

func median(all []time.Duration) float64 {
	slices.Sort(all)
	return all[len(all)/2].Seconds()
}

// BenchmarkCall compares a service behind the balancer with the same service on a port, and
// with a unary Submit to a handler that returns its payload. They take turns in one process.
func BenchmarkCall(b *testing.B) {
	const in = "1,2,3,4,5"
	at, services, direct := startOpen(b, server.Options{}), &worker.Services{}, grpc.NewServer()
	register(services, "test.A", echo)
	register(direct, "test.A", echo)
	at.ctx = b.Context()
	at.work(worker.Merge(services.Handlers(), worker.Handlers{"echo": func(_ context.Context, t worker.Task) ([]byte, error) { return t.Payload, nil }}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	go direct.Serve(l)
	defer direct.Stop()
	invoke := func(conn *grpc.ClientConn) func() error {
		return func() error { return conn.Invoke(at.ctx, do, wrapperspb.String(in), &wrapperspb.StringValue{}) }
	}
	for _, callers := range []int{1, 64} {
		b.Run(fmt.Sprint("callers=", callers), func(b *testing.B) {
			ways := []*way{{name: "service", call: invoke(at.conn)}, {name: "submit", call: func() error {
				return at.conn.Invoke(at.ctx, pb.TaskService_Submit_FullMethodName, &pb.SubmitRequest{Function: "echo", Payload: []byte(in)}, &pb.SubmitResponse{})
			}}, {name: "direct", call: invoke(dial(b, l.Addr().String()))}}
			for b.Loop() {
				for _, i := range rand.Perm(len(ways)) { // so that no way always pays for the garbage of another
					ways[i].round(b, callers)
				}
			}
			for _, w := range ways {
				b.ReportMetric(float64(len(w.calls))/w.total.Seconds(), w.name+"-calls/s")
				b.ReportMetric(median(w.calls)*1e6, w.name+"-p50-µs")
			}
			b.ReportMetric(ways[0].total.Seconds()/ways[1].total.Seconds(), "service/submit")
		})
	}
}
