package commands

import (
	"context"
	"maps"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli/functions"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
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
	s := grpconly.Start(t, testkit.FreePort(t), dispatch.Options{Store: memory.New()})
	var wg sync.WaitGroup
	conn, err := grpc.NewClient(s.Address, worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	b := &balancer{address: s.Address, admin: pb.NewAdminServiceClient(conn)}
	all := functions.BuiltIn()
	maps.Copy(all, handlers)
	ctx, cancel := context.WithCancel(t.Context())
	registered := make(chan struct{})
	ready := sync.OnceFunc(func() { close(registered) })
	wg.Go(func() {
		defer ready()
		_ = worker.Run(ctx, conn, all, worker.Options{ID: "w1", DrainTimeout: time.Millisecond, OnRegistered: func(worker.Registration) { ready() }})
	})
	<-registered // a command that fails fast would find no worker
	b.stop = sync.OnceFunc(func() {
		cancel()
		s.Stop()
		wg.Wait()
		conn.Close()
	})
	t.Cleanup(func() {
		wg.Wait() // the worker leaves first: without its balancer, it would wait for an answer
		b.stop()
	})
	return b
}

// maxWait is longer than any wait in these tests.
const maxWait = time.Minute
