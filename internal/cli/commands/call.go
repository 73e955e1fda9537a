package commands

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"google.golang.org/grpc"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"

	"reparto/client"
	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// caller is the common part of commands that call the balancer and print the answer: as
// text for people or as JSON for programs.
type caller struct {
	balancer       cli.Peer
	connectTimeout time.Duration
	restartTimeout time.Duration
	output         cli.Choice
	view
	withIDs bool // print a task's id before its outcome

	conn   *grpc.ClientConn
	client *client.Client
	admin  *admin.Admin
	health healthpb.HealthClient
	out    *watched
	stderr io.Writer
	// stderrFile is under stderr: only it can be a terminal.
	stderrFile io.Writer
	// program is the name of this program, for the commands in its messages.
	program string
	// After an interruption, the tasks unfinished go on, and the balancer may have those
	// in unsure.
	unfinished, unsure []string
}

func (c *caller) addFlags(f *pflag.FlagSet) {
	c.output = cli.Choice{Value: "text", Allowed: []string{"text", "json"}}
	f.SortFlags = false
	c.balancer.AddFlags(f)
	f.DurationVar(&c.connectTimeout, "connect-timeout", 5*time.Second, "how long to try to reach the balancer")
	f.Var(&c.output, "output", "text, or json: one object per line, with the field names of the API")
}

// with connects to the balancer and calls do.
func (c *caller) with(cmd *cobra.Command, do func(ctx context.Context) error) error {
	if err := c.balancer.Check(); err != nil {
		return cli.Exit(cli.Usage, err)
	}
	if c.connectTimeout <= 0 {
		return cli.Usagef("--connect-timeout is %v; give more than 0", c.connectTimeout)
	}
	if err := c.view.check(); err != nil {
		return err
	}
	conn, err := connect(cmd.Context(), &c.balancer, c.connectTimeout, cmd.ErrOrStderr())
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // the calls have reported any error already
	c.out, c.stderr, c.program = &watched{w: cmd.OutOrStdout()}, &lockedWriter{w: cmd.ErrOrStderr()}, cmd.Root().Name()
	c.stderrFile = cmd.ErrOrStderr()
	width, _ := cli.TerminalSize(c.out.w)
	c.fitTo(width)
	c.conn, c.health = conn, healthpb.NewHealthClient(conn)
	c.restartTimeout = cli.RestartTimeout(cmd.Flags())
	c.use(client.WithConnectTimeout(c.connectTimeout), client.WithRestartTimeout(c.restartTimeout))
	defer func() { _ = c.client.Close() }() // its connection is conn, closed below
	err = do(cmd.Context())
	switch {
	case cli.IsClosedOutput(c.out.failed()): // the reader has closed the output
		return nil
	case cmd.Context().Err() != nil:
		c.noteInterrupted()
		return cli.Exit(cli.Interrupted, nil)
	case err == nil:
		return c.out.failed()
	}
	return display.Plain(err)
}

// use replaces the SDK's clients with new ones that have other options.
func (c *caller) use(options ...client.Option) {
	if c.client != nil {
		_ = c.client.Close() // c.conn stays open
	}
	c.client = client.New(c.conn, append(options, client.WithLog(slog.New(&waitLog{to: c.stderr})), client.WithHTTPClient(c.balancer.HTTPClient()))...)
	c.admin = admin.New(c.client)
}

func (c *caller) hints() *hints { return &hints{c.client, c.admin, c.stderr, c.program} }

// each connects to the balancer and calls do for every argument, as forEach does.
func (c *caller) each(cmd *cobra.Command, args []string, do func(ctx context.Context, arg string) error) error {
	return c.with(cmd, func(ctx context.Context) error { return c.forEach(ctx, args, do) })
}

// forEach calls do for every argument, and continues after errors, except those of the
// output.
func (c *caller) forEach(ctx context.Context, args []string, do func(ctx context.Context, arg string) error) error {
	failed := false
	for _, arg := range args {
		err := do(ctx, arg)
		if lost := c.out.failed(); lost != nil {
			return lost
		}
		if err == nil || ctx.Err() != nil {
			continue
		}
		if len(args) == 1 {
			return about(arg, err)
		}
		c.complain(arg, err)
		failed = true
	}
	if failed {
		return cli.Exit(cli.Failed, nil)
	}
	return nil
}

// about returns an error that concerns an argument, with the same exit code.
func about(arg string, err error) error {
	return cli.Exit(display.ExitCode(err), fmt.Errorf("%s: %w", display.Clean(arg), display.Plain(err)))
}

// complain prints an error that concerns one of several arguments.
func (c *caller) complain(arg string, err error) {
	// An error on standard error can't be reported.
	_, _ = fmt.Fprintf(c.stderr, "%s: %s\n", display.Clean(arg), display.Clean(display.Plain(err).Error()))
}

func (c *caller) asJSON() bool { return c.output.Value == "json" }

// short cleans text and, without --wide, cuts it to a number of characters.
func (c *caller) short(s string, most int) string {
	if c.wide {
		return display.Clean(s)
	}
	return display.Short(s, most)
}

// notef prints a line on standard error, beside the command's output.
func (c *caller) notef(format string, args ...any) {
	_, _ = fmt.Fprintf(c.stderr, format+"\n", args...) // an error on standard error can't be reported
}

// printf prints text for people.
func (c *caller) printf(format string, args ...any) {
	_, _ = fmt.Fprintf(c.out, format, args...) // c.out keeps the error
}
