// Package interop tests the real balancer with clients and workers that are not ours:
// a client and a worker in Python, written only from the proto files, and the standard
// tools ghz, grpc-health-probe and buf.
package interop

import (
	"fmt"
	"os"
	"os/exec"
	"testing"

	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "worker"}}

// dir holds the Python code for the messages.
var dir string

func TestMain(m *testing.M) {
	testkit.Overlap(4)
	os.Exit(func() int {
		var err error
		if dir, err = os.MkdirTemp("", "reparto-strangers-"); err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer os.RemoveAll(dir)
		defer binaries.Remove()
		return m.Run()
	}())
}

// startOurs runs one of our programs until the test ends.
func startOurs(t *testing.T, name string, args ...string) *testkit.Process {
	t.Helper()
	return testkit.Start(t, exec.Command(binaries.Path(t, name), args...))
}

// balancer is a running balancer that can be started again at its address.
type balancer struct {
	*testkit.Process
	address string
	args    []string
}

func startBalancer(t *testing.T, args ...string) *balancer {
	t.Helper()
	address := testkit.FreePort(t)
	b := &balancer{address: address, args: append([]string{"--grpc", address}, args...)}
	b.start(t)
	return b
}

func (b *balancer) start(t *testing.T) {
	t.Helper()
	b.Process, _ = testkit.StartBalancer(t, binaries.Path(t, "balancer"), b.args...)
}

// startWorker runs our worker, with its function sum, and waits until it is
// registered.
func startWorker(t *testing.T, b *balancer) {
	t.Helper()
	startOurs(t, "worker", "--balancer", b.address).WaitLine("msg=registered")
}

// run runs a program to its end and returns its output and exit code.
func run(t *testing.T, cmd *exec.Cmd) (string, int) {
	t.Helper()
	p := testkit.Start(t, cmd)
	code := p.Exit()
	return p.Output(), code
}
