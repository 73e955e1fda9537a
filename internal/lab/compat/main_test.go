//go:build unix

// Package compat tests that the data of all releases, and the programs of the last one, work with today's
// balancer. docs/internals/releases.md says how to add a release or a stored format.
package compat

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"reparto/internal/test/testkit"
)

var binaries = testkit.Binaries{Programs: []string{"balancer", "client", "worker", "adapter", "outbox"}}

func TestMain(m *testing.M) {
	testkit.Overlap(4)
	code := m.Run()
	binaries.Remove()
	os.Exit(code)
}

// releases returns the released commits, oldest first.
func releases(t *testing.T) (commits []string) {
	t.Helper()
	for line := range strings.Lines(string(must(os.ReadFile("../../../.ci/releases"))(t))) {
		line, _, _ = strings.Cut(line, "#")
		commits = append(commits, strings.Fields(line)...)
	}
	if len(commits) == 0 {
		t.Fatal(".ci/releases lists no commit")
	}
	return commits
}

// lastRelease returns the commit of the last release.
func lastRelease(t *testing.T) string {
	t.Helper()
	all := releases(t)
	return all[len(all)-1]
}

// programs is a directory with the programs of one version.
type programs string

func today(t *testing.T) programs {
	t.Helper()
	return programs(filepath.Dir(binaries.Path(t, "balancer")))
}

// released returns the programs of the last release, which .ci/compat builds. Without them, the test is skipped.
func released(t *testing.T) programs {
	t.Helper()
	dir := os.Getenv("REPARTO_TEST_RELEASES")
	if dir == "" {
		testkit.Missing(t, "releases", errors.New("REPARTO_TEST_RELEASES is not set: run .ci/compat"))
	}
	return programs(filepath.Join(dir, lastRelease(t)))
}

// releasedSource returns the directory from which those programs were built. Go would compile a copy once more.
func releasedSource(t *testing.T) string {
	t.Helper()
	return filepath.Join(filepath.Dir(string(released(t))), "src-"+lastRelease(t))
}

func (p programs) command(name string, args ...string) *exec.Cmd {
	return exec.Command(filepath.Join(string(p), name), args...)
}

func (p programs) start(t *testing.T, name string, args ...string) *testkit.Process {
	t.Helper()
	return testkit.Start(t, p.command(name, args...))
}

// balancer is a running balancer, and a connection to it.
type balancer struct {
	*testkit.Process
	t       *testing.T
	address string
	conn    *grpc.ClientConn
}

// startBalancer starts a balancer without text ports.
func (p programs) startBalancer(t *testing.T, address string, args ...string) *balancer {
	t.Helper()
	args = append([]string{"--grpc", address, "--legacy-clients", "", "--legacy-workers", ""}, args...)
	b := &balancer{t: t, Process: p.start(t, "balancer", args...)}
	b.address = b.WaitLine(`listening for gRPC.*address=(\S+)`)[1]
	b.conn = must(grpc.NewClient(b.address, grpc.WithTransportCredentials(insecure.NewCredentials())))(t)
	t.Cleanup(func() { b.conn.Close() })
	return b
}

// anyPort lets the system choose the port of a program.
const anyPort = "127.0.0.1:0"

// stop ends a process as a deploy does.
func stop(t *testing.T, p *testkit.Process) {
	t.Helper()
	p.Signal(syscall.SIGTERM)
	if code := p.Exit(); code != 0 {
		t.Fatalf("%s ended with exit code %d after SIGTERM", p.Cmd.Path, code)
	}
}

// must returns the result of a call, or ends the test if the call failed:
//
//	text := must(os.ReadFile(name))(t)
func must[V any](v V, err error) func(*testing.T) V {
	return func(t *testing.T) V {
		t.Helper()
		check(t, err)
		return v
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// isAtLeast reports whether commit is the given release, a later release, or "today".
func isAtLeast(t *testing.T, commit, release string) bool {
	t.Helper()
	all := releases(t)
	return commit == "today" || slices.Index(all, commit) >= slices.Index(all, release)
}
