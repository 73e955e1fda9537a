// Package programs has one quick test of the real programs for each door, for a killed balancer and for a killed
// worker. The laboratory has the thorough ones, in internal/lab/e2e.
package programs

import (
	"os"
	"os/exec"
	"testing"

	"google.golang.org/grpc"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"reparto", "worker"}}

func TestMain(m *testing.M) {
	testkit.Overlap(6)
	code := m.Run()
	binaries.Remove()
	os.Exit(code)
}

// balancer is a running "reparto balancer".
type balancer struct {
	*testkit.Process
	grpc, http, text string // addresses
	store            string
	conn             *grpc.ClientConn
}

func startBalancer(t *testing.T) *balancer {
	t.Helper()
	b := &balancer{
		grpc: testkit.FreePort(t), http: testkit.FreePort(t), text: testkit.FreePort(t), store: "file:" + t.TempDir(),
	}
	b.start(t)
	return b
}

// start starts the process, each time with the same addresses and the same store.
func (b *balancer) start(t *testing.T) {
	t.Helper()
	b.Process = testkit.Start(t, exec.CommandContext(t.Context(), binaries.Path(t, "reparto"), "balancer",
		"--grpc", b.grpc, "--http", b.http, "--legacy-clients", b.text, "--legacy-workers", "", "--store", b.store))
	b.WaitLine("balancer started")
	b.conn = testkit.Dial(t, b.grpc)
}

// startWorker starts a worker, and waits until it is registered.
func (b *balancer) startWorker(t *testing.T, id string, flags ...string) *testkit.Process {
	t.Helper()
	flags = append([]string{"--balancer", b.grpc, "--id", id}, flags...)
	p := testkit.Start(t, exec.CommandContext(t.Context(), binaries.Path(t, "worker"), flags...))
	testkit.Eventually(t, id+" is registered", func() bool { return b.worker(t, id) != nil })
	return p
}

// worker returns nil if the worker is not registered.
func (b *balancer) worker(t *testing.T, id string) *pb.Worker {
	t.Helper()
	list, err := pb.NewAdminServiceClient(b.conn).ListWorkers(t.Context(), &pb.ListWorkersRequest{})
	if err != nil {
		t.Fatal(err)
	}
	for _, w := range list.GetWorkers() {
		if w.GetWorkerId() == id {
			return w
		}
	}
	return nil
}

// command starts a command of reparto against the balancer.
func (b *balancer) command(t *testing.T, name string, args ...string) *testkit.Process {
	t.Helper()
	args = append([]string{name, "--balancer", b.grpc}, args...)
	return testkit.Start(t, exec.CommandContext(t.Context(), binaries.Path(t, "reparto"), args...))
}

// wantOutput waits for a process to succeed, and checks what it has printed.
func wantOutput(t *testing.T, p *testkit.Process, want string) {
	t.Helper()
	if code := p.Exit(); code != 0 || p.Stdout() != want {
		t.Fatalf("%q printed %q and ended with %d, want %q", p.Cmd.Args[1:], p.Stdout(), code, want)
	}
}
