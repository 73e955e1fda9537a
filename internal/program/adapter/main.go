// Package adapter serves programs that speak the old text protocol, as a separate process
// in front of a balancer.
package adapter

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"reparto/internal/border/textport"
	"reparto/internal/border/textport/classiclog"
	"reparto/internal/cli"
	"reparto/internal/cli/tracing"
	"reparto/internal/host/listen"
	"reparto/internal/host/secure"
)

// Main runs the program with the arguments of the process, and ends the process.
func Main() { os.Exit(cli.Main(run)) }

func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, newCommand(), args, stdin, stdout, stderr)
}

// Summary says in one line what the program does.
const Summary = "Serve programs that speak the old text protocol"

const long = `adapter serves programs that speak the old text protocol: clients on one port,
workers on another. To the balancer it is a gRPC client and a gRPC worker like
any other.

A balancer has the same two ports itself. Run an adapter instead if the old
programs must survive a restart of the balancer. Most old workers end when their
connection does, and nothing starts them again. Behind an adapter they stay
connected, even if the balancer is killed, and their tasks wait for it. The
adapter can also run on the machine of the old programs, so that they need no
network.

If other machines can connect, it needs TLS and client certificates
(--legacy-tls-cert, --legacy-tls-key, --legacy-tls-client-ca), or --insecure.

While the balancer is unreachable, tasks of text clients wait for it for up to
--connect-timeout. Text workers are registered again when it is back.

SIGTERM or Ctrl-C makes the adapter accept nothing new, finish the running tasks
within --drain-timeout, and exit. A second one ends it at once.

Exit codes: 0 stopped by a signal, 1 an error, 2 wrong usage, 3 a port is in
use, or TLS with the balancer is impossible.`

const examples = `  adapter --balancer balancer.example:9090 --tls-ca ca.pem
  adapter --legacy-workers ''                       # for clients alone
  adapter --legacy-clients 0.0.0.0:8888 --insecure --legacy-function total
  adapter --log classic`

// flags are the command's flags.
type flags struct {
	balancer cli.Peer
	legacy   textport.Options
	tls      secure.Options // for the text ports
	log      *cli.Log
	ready    cli.ReadyFile
}

func newCommand() *cobra.Command {
	c, _ := newFlags()
	return c
}

func newFlags() (*cobra.Command, *flags) {
	f := &flags{}
	c := &cobra.Command{
		Use:     "adapter [flags]",
		Short:   Summary,
		Long:    long,
		Example: examples,
		Args:    cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return f.serve(c)
		},
	}
	s := c.Flags()
	s.SortFlags = false
	cli.AddConfigFlags(s)
	f.balancer.AddFlags(s)
	o := &f.legacy
	o.AddFlags(s)
	f.tls.AddFlags(s, "legacy-")
	s.DurationVar(&o.TaskTimeout, "timeout", 24*time.Hour, "maximum duration of a text client's task, up to 24h")
	s.DurationVar(&o.ConnectTimeout, "connect-timeout", 20*time.Second, "how long a text client's task may wait for the balancer")
	s.DurationVar(&o.DrainTimeout, "drain-timeout", 30*time.Second, "how long running tasks may take after SIGTERM; 0: not at all")
	s.BoolVar(&o.Idempotent, "idempotent", false, "text tasks may run twice without harm: submit them again if the balancer was lost")
	f.ready.AddFlag(s)
	f.log = cli.AddLogFlags(s, slog.LevelInfo)
	f.log.AddRateFlag(s)
	return c, f
}

// check validates the flags, with errors in terms of the command line. It replaces 0 with
// the value that means "none" in legacy.Options, which has further limits.
func (f *flags) check() error {
	if err := f.balancer.Check(); err != nil {
		return err
	}
	o := &f.legacy
	if o.ClientAddress == "" && o.WorkerAddress == "" {
		return errors.New("--legacy-clients and --legacy-workers are both turned off; nothing is left to do")
	}
	for name, d := range map[string]time.Duration{
		"timeout": o.TaskTimeout, "connect-timeout": o.ConnectTimeout,
	} {
		if d <= 0 {
			return fmt.Errorf("--%s is %v; give more than 0", name, d)
		}
	}
	switch {
	case o.DrainTimeout < 0:
		return fmt.Errorf("--drain-timeout is %v; give a time, or 0 for none", o.DrainTimeout)
	case o.DrainTimeout == 0:
		o.DrainTimeout = -1
	}
	if err := o.CheckFlags(); err != nil {
		return err
	}
	if err := errors.Join(o.Check(), f.tls.Check()); err != nil {
		return err
	}
	return f.checkPorts(listen.Literal(o.ClientAddress), listen.Literal(o.WorkerAddress), slog.New(slog.DiscardHandler))
}

// checkPorts returns an error if other machines can reach a port that must not be open to
// them. An address is nil if the port is off, or if the name of its host is not resolved
// yet.
func (f *flags) checkPorts(clients, workers net.Addr, log *slog.Logger) error {
	port := secure.Port{
		TLS:   secure.Protection{On: f.tls.Enabled(), Flags: "--legacy-tls-cert and --legacy-tls-key"},
		Login: secure.Protection{On: f.tls.RequiresCertificate(), Flags: "--legacy-tls-client-ca, to require client certificates"},
	}
	return secure.CheckPorts([]secure.Port{
		port.WithAddress("text clients", "--legacy-clients", f.legacy.ClientAddress, clients),
		port.WithAddress("text workers", "--legacy-workers", f.legacy.WorkerAddress, workers),
	}, f.balancer.Insecure, log)
}

// serve runs an adapter until ctx ends.
func (f *flags) serve(c *cobra.Command) error {
	ctx := c.Context()
	if err := f.check(); err != nil {
		return cli.Exit(cli.Usage, err)
	}
	f.legacy.RestartTimeout = cli.RestartTimeout(c.Flags())
	log := f.log.Logger(c.OutOrStdout(), c.ErrOrStderr(), classiclog.Options{Role: classiclog.LoadBalancer})
	tls, err := secure.Open(c.Context(), f.tls, log)
	if err != nil {
		return cli.Exit(cli.Usage, err)
	}
	traces, err := tracing.ForCommand(ctx, "adapter", log)
	if err != nil {
		return err
	}
	defer traces.Close()
	f.legacy.TracerProvider = traces.Tracers()
	f.legacy.Log, f.legacy.TLS, f.legacy.HandshakeTimeout = log, tls.Config(), f.tls.HandshakeLimit
	a, err := textport.Listen(f.legacy)
	if err != nil {
		if _, network := errors.AsType[*net.OpError](err); !network {
			err = cli.Exit(cli.Usage, err)
		}
		return listen.ExplainTaken(err,
			listen.Flag{Name: "--legacy-clients", Address: f.legacy.ClientAddress},
			listen.Flag{Name: "--legacy-workers", Address: f.legacy.WorkerAddress})
	}
	if err := f.checkPorts(a.ClientAddr(), a.WorkerAddr(), log); err != nil {
		return errors.Join(cli.Exit(cli.Usage, err), a.Close())
	}
	conn, err := f.balancer.Dial(c.Context(), log)
	if err != nil {
		return errors.Join(err, a.Close())
	}
	defer func() { _ = conn.Close() }() // the adapter has reported any error already
	conn.Connect()                      // connect now, so that TLS errors appear at the start
	return f.balancer.Guard(ctx, conn, func(ctx context.Context) error {
		var watching sync.WaitGroup
		defer watching.Wait()
		ctx, end := context.WithCancel(ctx)
		defer end()
		watching.Go(func() { tls.Watch(ctx) })
		r := cli.LogReloader(c, f.log, log, func() (*cobra.Command, *cli.Log) {
			fresh, f := newFlags()
			return fresh, f.log
		})
		return r.Beside(ctx, func(ctx context.Context) error {
			ports := cli.Ports{LegacyClients: a.ClientAddr(), LegacyWorkers: a.WorkerAddr()}
			return f.ready.Serve(ctx, ports, func(ctx context.Context) error { return a.Serve(ctx, conn) })
		})
	})
}
