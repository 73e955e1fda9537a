//go:build unix

package cli

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"reparto/internal/test/testkit"
)

// TestHelperProcess_StartedByTest_StartsSlowly is not a test but a program. Its start lasts until its standard input
// is closed. Its subcommand has no configuration.
func TestHelperProcess_StartedByTest_StartsSlowly(t *testing.T) {
	line, isHelper := os.LookupEnv("CLI_TEST_SLOW_START")
	if !isHelper {
		t.Skip("run by others")
	}
	start := func() {
		fmt.Println("starting")
		_, _ = io.Copy(io.Discard, os.Stdin)
	}
	c, o := newConfigured()
	c.RunE = func(c *cobra.Command, _ []string) error {
		start()
		r := LogReloader(c, o.log, slog.Default(), func() (*cobra.Command, *Log) {
			fresh, o := newConfigured()
			return fresh, o.log
		})
		return r.Beside(c.Context(), func(ctx context.Context) error { <-ctx.Done(); return nil })
	}
	c.AddCommand(&cobra.Command{Use: "short", Run: func(*cobra.Command, []string) { start() }})
	os.Exit(Main(func(ctx context.Context, _ []string, stdin io.Reader, stdout, stderr io.Writer) int {
		return Run(ctx, c, []string{line}, stdin, stdout, stderr)
	}))
}

// hangUpDuringStart starts the helper with one argument, and sends it SIGHUP. The start ends when stdin is closed.
func hangUpDuringStart(t *testing.T, arg string) (p *testkit.Process, stdin io.Closer) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestHelperProcess_StartedByTest_StartsSlowly$")
	cmd.Env = append(os.Environ(), "CLI_TEST_SLOW_START="+arg)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	p = testkit.Start(t, cmd)
	p.WaitLine("starting")
	p.Signal(syscall.SIGHUP)
	return p, stdin
}

func TestRun_HangupDuringTheStart_ReloadsAfterIt(t *testing.T) {
	p, stdin := hangUpDuringStart(t, "--quiet")
	_ = stdin.Close()
	p.WaitLine("the configuration was read again")
	p.Signal(syscall.SIGTERM)
	if code := p.Exit(); code != OK {
		t.Errorf("exit code %d", code)
	}
}

func TestRun_HangupOfACommandWithoutConfiguration_EndsIt(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("SKIPPED: the tests run under nohup, and the helper would inherit that")
	}
	p, _ := hangUpDuringStart(t, "short")
	p.Exit()
	if got := p.Cmd.ProcessState.String(); got != "signal: hangup" {
		t.Errorf("it ended with %s", got)
	}
}
