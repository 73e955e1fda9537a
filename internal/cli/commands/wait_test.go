package commands

import (
	"bytes"
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/border/grpcport"
	"reparto/internal/cli/functions"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/file"
	"reparto/internal/test/testkit/grpconly"
	"reparto/worker"
)

// runBalancer starts a balancer with a store in dir. It returns its address and a
// function that stops it. It sends a value to waits for each call that waits for a task.
func runBalancer(t *testing.T, dir, address string, waits chan<- struct{}) (at string, stop func()) {
	t.Helper()
	store, err := file.Open(t.Context(), dir, file.Options{})
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	port := grpcport.Options{UnaryInterceptors: []grpc.UnaryServerInterceptor{
		func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
			if info.FullMethod == pb.TaskService_WaitTask_FullMethodName {
				select {
				case waits <- struct{}{}:
				default:
				}
			}
			return handler(ctx, req)
		},
	}}
	b := grpconly.Serve(t, l, grpconly.Options{Dispatch: dispatch.Options{Store: store}, Port: port})
	stop = sync.OnceFunc(func() {
		b.Stop()
		store.Close()
	})
	t.Cleanup(stop)
	return l.Addr().String(), stop
}

// text is an output that a test may read while it is written.
type text struct {
	mu  sync.Mutex
	all bytes.Buffer
}

func (x *text) Write(p []byte) (int, error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.all.Write(p)
}

func (x *text) String() string {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.all.String()
}

// "client wait" continues across a restart of the balancer, and prints that it is
// waiting.
func TestWait_BalancerRestarts_Continues(t *testing.T) {
	dir := t.TempDir()
	waits := make(chan struct{}, 1)
	address, stop := runBalancer(t, dir, "127.0.0.1:0", waits)
	b := &balancer{address: address}
	id := b.want(t, 0, `.*`, "enqueue", "sum", "1,2,3")
	ctx, cancel := context.WithTimeout(t.Context(), 2*maxWait)
	defer cancel()
	var out, errs text
	ended := make(chan int, 1)
	go func() {
		ended <- Run(ctx, []string{"wait", "--balancer", address, id}, strings.NewReader(""), &out, &errs)
	}()
	select {
	case <-waits:
	case code := <-ended:
		t.Fatalf("it ended with code %d: %s%s", code, out.String(), errs.String())
	}
	stop()
	for !strings.Contains(errs.String(), "still waiting for task "+id) {
		select {
		case code := <-ended:
			t.Fatalf("it ended with code %d: %s%s", code, out.String(), errs.String())
		case <-ctx.Done():
			t.Fatal("it does not say that it waits")
		case <-time.After(5 * time.Millisecond):
		}
	}
	runBalancer(t, dir, address, waits)
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	work, leave := context.WithCancel(t.Context())
	var working sync.WaitGroup
	working.Go(func() {
		_ = worker.Run(work, conn, functions.BuiltIn(), worker.Options{DrainTimeout: time.Millisecond})
	})
	t.Cleanup(func() {
		leave()
		working.Wait()
		conn.Close()
	})
	select {
	case code := <-ended:
		if code != 0 || out.String() != "6\n" {
			t.Errorf("code %d, %q, %s", code, out.String(), errs.String())
		}
	case <-ctx.Done():
		t.Error("it does not go on")
	}
}
