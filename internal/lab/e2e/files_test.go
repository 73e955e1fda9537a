//go:build unix

package e2e

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"reparto/internal/test/testkit"
)

// TestCommands_EndlessFile_IsRefused: for each flag that names a file, the program ends with an
// error and uses little memory.
func TestCommands_EndlessFile_IsRefused(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	const zero = "/dev/zero"
	for _, args := range [][]string{
		{"client", "submit", "--token-file", zero, "f", "x"},
		{"client", "submit", "--tls-ca", zero, "f", "x"},
		{"worker", "--token-file", zero},
		{"worker", "--config", zero},
		{"adapter", "--tls-cert", zero, "--tls-key", zero, "--legacy-clients", "127.0.0.1:0", "--legacy-workers", "127.0.0.1:0"},
		{"balancer", "--tls-cert", zero, "--tls-key", zero},
		{"balancer", "--auth", zero, "--grpc", "127.0.0.1:0", "--store", "memory:", "--legacy-clients", "", "--legacy-workers", ""},
	} {
		p := start(t, args[0], args[1:]...)
		if code := p.Exit(); code != 2 || !strings.Contains(p.Output(), zero+": is ") {
			t.Errorf("%q: exit code %d: %s", args, code, p.Output())
		}
		// The reported memory of a process includes the peak of this one until its start, which other
		// tests raise. So compare it with a later process that does nothing.
		version := start(t, "client", "--version")
		version.Exit()
		most := maxRSS(version) + 128<<10
		if kib := maxRSS(p); runtime.GOOS == "linux" && kib > most {
			t.Errorf("%q: it took %d KiB of memory, want at most %d", args, kib, most)
		}
	}
}

// maxRSS returns the highest memory usage of an ended process, in KiB on Linux.
func maxRSS(p *testkit.Process) int64 { return p.Cmd.ProcessState.SysUsage().(*syscall.Rusage).Maxrss }

// TestCommands_SIGTERMDuringStart_EndsThem: the program waits for a pipe without a writer.
func TestCommands_SIGTERMDuringStart_EndsThem(t *testing.T) {
	testkit.Long(t)
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{
		{"balancer", "--tls-cert", pipe, "--tls-key", pipe},
		{"worker", "--token-file", pipe},
		{"client", "submit", "--token-file", pipe, "f", "x"},
	} {
		p := start(t, args[0], args[1:]...)
		w, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns once the program reads the pipe
		if err != nil {
			t.Fatal(err)
		}
		p.Signal(syscall.SIGTERM)
		lines := slices.DeleteFunc(strings.Split(strings.TrimSpace(p.Output()), "\n"), func(l string) bool { return strings.Contains(l, "level=INFO") })
		if code := p.Exit(); code != 130 || len(lines) > 1 {
			t.Errorf("%q: exit code %d: %s", args, code, p.Output())
		}
		_ = w.Close()
	}
}
