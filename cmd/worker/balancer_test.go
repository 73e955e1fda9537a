package main

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/grpconly"
	"reparto/worker"
)

// balancer is a real balancer, with a client connection to it.
type balancer struct {
	address string
	stop    func() // blocks until it has stopped; may be called twice
	tasks   pb.TaskServiceClient
	admin   pb.AdminServiceClient
}

// startBalancer starts a balancer on an address; port 0 selects a free port.
func startBalancer(t *testing.T, address string) *balancer {
	t.Helper()
	s := grpconly.Start(t, address, dispatch.Options{})
	conn, err := grpc.NewClient(s.Address, worker.DialOptions(nil)...)
	if err != nil {
		t.Fatal(err)
	}
	b := &balancer{address: s.Address, tasks: pb.NewTaskServiceClient(conn), admin: pb.NewAdminServiceClient(conn)}
	b.stop = sync.OnceFunc(func() {
		conn.Close()
		s.Stop()
	})
	t.Cleanup(b.stop)
	return b
}

// submit submits a task and returns its outcome. If there is no worker, it waits for one.
func (b *balancer) submit(t *testing.T, function, payload string) *pb.SubmitResponse {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	resp, err := b.tasks.Submit(ctx, &pb.SubmitRequest{Function: function, Payload: []byte(payload), TaskId: "task_" + function, MaxAttempts: 1})
	if err != nil {
		t.Fatalf("%s of %q: %v", function, payload, err)
	}
	return resp
}

func (b *balancer) workers(t *testing.T) []*pb.Worker {
	t.Helper()
	resp, err := b.admin.ListWorkers(t.Context(), &pb.ListWorkersRequest{})
	if err != nil {
		t.Fatal(err)
	}
	return resp.GetWorkers()
}

// program is a running worker.
type program struct {
	stdout, stderr testkit.Output
	stop           func() int // stops it and returns its exit code
}

func start(t *testing.T, args ...string) *program {
	t.Helper()
	p := &program{}
	ctx, cancel := context.WithCancel(t.Context())
	code := make(chan int, 1)
	go func() { code <- run(ctx, args, strings.NewReader(""), &p.stdout, &p.stderr) }()
	p.stop = sync.OnceValue(func() int {
		cancel()
		select {
		case c := <-code:
			return c
		case <-time.After(testkit.Patience):
			t.Error("the worker does not stop")
			return -1
		}
	})
	t.Cleanup(func() {
		p.stop()
		if t.Failed() {
			t.Logf("the worker wrote:\n%s\n%s", &p.stdout, &p.stderr)
		}
	})
	return p
}
