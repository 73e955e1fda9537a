package main

import (
	"context"
	"maps"
	"net"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/cli/functions"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/worker"
)

// balancer is a real balancer with a worker.
type balancer struct {
	address string
	stop    func() // blocks until it has stopped; may be called twice
	admin   pb.AdminServiceClient
}

// startBalancer starts a balancer and a worker with these handlers and the built-in
// functions.
func startBalancer(t *testing.T, handlers worker.Handlers) *balancer {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{Store: memory.New()})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpcport.NewServer(api.New(d, api.Options{}), grpcport.Options{})
	var wg sync.WaitGroup
	wg.Go(func() { _ = s.Serve(l) })
	conn, err := grpc.NewClient(l.Addr().String(), worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	b := &balancer{address: l.Addr().String(), admin: pb.NewAdminServiceClient(conn)}
	all := functions.BuiltIn()
	maps.Copy(all, handlers)
	ctx, cancel := context.WithCancel(t.Context())
	wg.Go(func() { _ = worker.Run(ctx, conn, all, worker.Options{ID: "w1", DrainTimeout: time.Millisecond}) })
	b.stop = sync.OnceFunc(func() {
		cancel()
		s.Close()
		d.Close()
		wg.Wait()
		conn.Close()
	})
	t.Cleanup(b.stop)
	return b
}

// maxWait is longer than any wait in these tests.
const maxWait = time.Minute
