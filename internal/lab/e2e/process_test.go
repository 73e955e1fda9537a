// Package e2e tests the real binaries with real processes, sockets and signals.
package e2e

import (
	"context"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
	"reparto/internal/test/testkit/servers"
)

var binaries = testkit.Binaries{Programs: []string{"..."}}

func TestMain(m *testing.M) {
	if code, played := playRole(os.Args[1:]); played {
		os.Exit(code)
	}
	testkit.Overlap(12)
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": servers.S3AccessKey, "AWS_SECRET_ACCESS_KEY": servers.S3Secret} {
		if err := os.Setenv(name, value); err != nil {
			panic(err)
		}
	}
	code := m.Run()
	binaries.Remove()
	os.Exit(code)
}

// start runs one of our programs, or another one at an absolute path, until the test
// ends.
func start(t *testing.T, name string, args ...string) *testkit.Process {
	t.Helper()
	return startIn(t, nil, name, args...)
}

func startIn(t *testing.T, stdin io.Reader, name string, args ...string) *testkit.Process {
	t.Helper()
	cmd := exec.Command(pathOf(t, name), args...)
	cmd.Stdin = stdin
	return testkit.Start(t, cmd)
}

func pathOf(t *testing.T, program string) string {
	t.Helper()
	if filepath.IsAbs(program) {
		return program
	}
	return binaries.Path(t, program)
}

// run runs a binary to its end and returns its standard output and exit code.
func run(t *testing.T, name string, args ...string) (string, int) {
	t.Helper()
	p := start(t, name, args...)
	code := p.Exit()
	return p.Stdout(), code
}

// balancer is a running balancer with its addresses.
type balancer struct {
	*testkit.Process
	t                      *testing.T
	grpc, clients, workers string
	conn                   *grpc.ClientConn
}

// startBalancer runs a balancer on free ports. No other test takes its gRPC port while it restarts.
func startBalancer(t *testing.T, args ...string) *balancer {
	t.Helper()
	return startBalancerAt(t, testkit.FreePort(t), args...)
}

func startBalancerAt(t *testing.T, address string, args ...string) *balancer {
	t.Helper()
	return startBalancerOf(t, "balancer", address, args...)
}

// startBalancerOf runs one of our programs, or another one at an absolute path.
func startBalancerOf(t *testing.T, program, address string, args ...string) *balancer {
	t.Helper()
	all := []string{"--grpc", address}
	if !slices.Contains(args, "--legacy-clients") {
		all = append(all, "--legacy-clients", "127.0.0.1:0", "--legacy-workers", "127.0.0.1:0")
	}
	b := &balancer{t: t}
	b.Process, b.grpc = testkit.StartBalancer(t, pathOf(t, program), append(all, args...)...)
	if !slices.Contains(args, "--legacy-clients") {
		b.clients = b.WaitLine(`listening for clients.*address=(\S+)`)[1]
		b.workers = b.WaitLine(`listening for workers.*address=(\S+)`)[1]
	}
	b.conn = dial(t, b.grpc)
	return b
}

func dial(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	return testkit.Dial(t, address, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(64<<20)))
}

// startWorker runs a worker and waits until it is registered.
func startWorker(t *testing.T, b *balancer, id string, args ...string) *testkit.Process {
	t.Helper()
	p := start(t, "worker", append([]string{"--balancer", b.grpc, "--id", id}, args...)...)
	testkit.Eventually(b.t, "worker "+id+" is registered", func() bool { return b.worker(id) != nil })
	return p
}

// worker returns the balancer's information about a worker, or nil if it is not
// registered.
func (b *balancer) worker(id string) *pb.Worker {
	b.t.Helper()
	resp, err := pb.NewAdminServiceClient(b.conn).ListWorkers(b.t.Context(), &pb.ListWorkersRequest{PageSize: 1000})
	if err != nil {
		b.t.Fatalf("ListWorkers: %v", err)
	}
	for _, w := range resp.GetWorkers() {
		if w.GetWorkerId() == id {
			return w
		}
	}
	return nil
}

func (b *balancer) info() *pb.GetServerInfoResponse {
	b.t.Helper()
	info, err := pb.NewAdminServiceClient(b.conn).GetServerInfo(b.t.Context(), &pb.GetServerInfoRequest{})
	if err != nil {
		b.t.Fatalf("GetServerInfo: %v", err)
	}
	return info
}

// submitted is the result of a unary Submit.
type submitted struct {
	resp *pb.SubmitResponse
	err  error
}

// submit submits a task with text as its payload, and returns a channel for the
// outcome.
func submit(ctx context.Context, conn *grpc.ClientConn, function, text string) <-chan submitted {
	done := make(chan submitted, 1)
	go func() {
		resp, err := pb.NewTaskServiceClient(conn).Submit(ctx, &pb.SubmitRequest{Function: function, OptionalText: &pb.SubmitRequest_Text{Text: text}})
		done <- submitted{resp, err}
	}()
	return done
}

// outcome waits for the outcome of a submitted task.
func outcome(t *testing.T, done <-chan submitted) *pb.SubmitResponse {
	t.Helper()
	select {
	case s := <-done:
		if s.err != nil {
			t.Fatalf("Submit: %v", s.err)
		}
		return s.resp
	case <-time.After(testkit.Patience):
		t.Fatal("Submit did not return")
	}
	return nil
}
