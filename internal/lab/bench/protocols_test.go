package bench

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect/v2"
	"connectrpc.com/connect/v2/connecthttp"
	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/server"
	"reparto/worker"
)

// addresses are those of a balancer.
type addresses struct{ GRPC, HTTP string }

// runProtocols serves a balancer with an HTTP port.
func runProtocols(ctx context.Context, _ config, say func(string, any)) error {
	s, err := server.Listen(server.Options{Address: "127.0.0.1:0", HTTP: server.HTTP{Address: "127.0.0.1:0"}, DrainTimeout: time.Second})
	if err != nil {
		return err
	}
	say("ready", addresses{s.Addr().String(), s.HTTPAddr().String()})
	return s.Run(ctx)
}

// BenchmarkProtocols compares the balancer's CPU time for a unary Submit by gRPC and by each
// protocol of the HTTP port. Each caller has a connection of its own, as browsers and
// phones do. The protocols take turns, and each ratio is the median of the rounds.
func BenchmarkProtocols(b *testing.B) {
	balancer := start(b, "protocols", config{})
	var at addresses
	balancer.expect("ready", &at)
	w := start(b, "worker", config{Address: at.GRPC, InFlight: 1024})
	var ready struct{}
	w.expect("ready", &ready)
	const callers, calls, rounds = 16, 3000, 7
	var native [callers]pb.TaskServiceClient
	for i := range native {
		conn, err := grpc.NewClient(at.GRPC, worker.DialOptions(nil)...)
		if err != nil {
			b.Fatal(err)
		}
		defer conn.Close()
		native[i] = pb.NewTaskServiceClient(conn)
	}
	web := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: callers}}
	defer web.CloseIdleConnections()
	by := func(o ...connecthttp.Option) call {
		c := connect.NewClient(connecthttp.NewTransport(web, "http://"+at.HTTP, o...))
		submit := connect.Spec{Procedure: pb.TaskService_Submit_FullMethodName}
		return func(ctx context.Context, _ uint64) ([]byte, error) {
			resp := &pb.SubmitResponse{}
			err := c.CallUnary(ctx, submit, &pb.SubmitRequest{Function: function, Payload: payload}, resp)
			return resp.GetResult(), err
		}
	}
	all := []struct {
		name string
		call call
		cpu  []float64 // of each round, per call
	}{
		{name: "gRPC", call: func(ctx context.Context, caller uint64) ([]byte, error) {
			resp, err := native[caller].Submit(ctx, &pb.SubmitRequest{Function: function, Payload: payload})
			return resp.GetResult(), err
		}},
		{name: "connect-json", call: by(connecthttp.WithProtoJSON())},
		{name: "connect-proto", call: by()},
		{name: "gRPC-Web", call: by(connecthttp.WithGRPCWeb())},
		{name: "POST-functions", call: func(ctx context.Context, _ uint64) ([]byte, error) {
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+at.HTTP+"/v1/functions/"+function, bytes.NewReader(payload))
			if err != nil {
				return nil, err
			}
			resp, err := web.Do(req)
			if err != nil {
				return nil, err
			}
			defer resp.Body.Close()
			return io.ReadAll(resp.Body)
		}},
	}
	for b.Loop() {
		for range rounds {
			for i := range all {
				d := &all[i]
				before := balancer.cpu()
				if err := together(b.Context(), callers, calls, d.call); err != nil {
					b.Fatalf("%s: %v", d.name, err)
				}
				d.cpu = append(d.cpu, float64(balancer.cpu()-before)/calls)
			}
		}
	}
	middle := func(v []float64) float64 { return slices.Sorted(slices.Values(v))[len(v)/2] }
	grpcs := all[0].cpu
	b.ReportMetric(middle(grpcs)/1000, "gRPC-µs/call")
	for _, d := range all[1:] {
		ratios := make([]float64, len(grpcs))
		for i := range grpcs {
			ratios[i] = d.cpu[i] / grpcs[i]
		}
		b.ReportMetric(middle(ratios), d.name+"/gRPC")
	}
}

// together makes a number of calls by several callers at a time.
func together(ctx context.Context, callers, calls int, do call) error {
	var left atomic.Int64
	left.Store(int64(calls))
	var running sync.WaitGroup
	failed := make(chan error, callers)
	for caller := range callers {
		running.Go(func() {
			for left.Add(-1) >= 0 {
				if got, err := do(ctx, uint64(caller)); err != nil || !bytes.Equal(got, payload) {
					failed <- cmp.Or(err, fmt.Errorf("the result is %q", got))
					return
				}
			}
		})
	}
	running.Wait()
	close(failed)
	return <-failed
}
