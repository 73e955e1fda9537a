// Package outbox is the program that relays tasks from a table in an application's PostgreSQL to a balancer.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"reparto/client"
	"reparto/internal/border/outbox"
	"reparto/internal/border/textport/classiclog"
	"reparto/internal/cli"
	"reparto/internal/host/listen"
	"reparto/internal/text/redact"
)

// Main runs the program with the arguments of the process, and ends the process.
func Main() { os.Exit(cli.Main(run)) }

func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, newCommand(), args, stdin, stdout, stderr)
}

// Summary says in one line what the program does.
const Summary = "Relay the tasks that an application commits to its PostgreSQL"

const long = `outbox lets an application enqueue tasks inside its own transactions. The
application calls a SQL function in its PostgreSQL:

  SELECT reparto_outbox.enqueue('receipt', '{"order":7}', '{"key":"acme"}');

Once the transaction has committed, outbox moves the task to a balancer. If it is
rolled back, there is no task. 'outbox install' creates the function. Signals take
the same way:

  SELECT reparto_outbox.send('order-7', 'paid', '{"cents":4000}');

While the balancer is unreachable or full, tasks wait in the database. Nothing is
lost or stored twice if outbox, the database or the balancer stops. Run two of
them for availability: they take turns. Rows that the balancer refuses for good
stay in the table; 'outbox status' shows them.

Exit codes: 0 stopped by a signal, 1 an error, 2 wrong usage, 3 TLS with the
balancer is impossible.`

const examples = `  outbox install postgres:///shop
  outbox --from postgres:///shop --balancer localhost:9090`

// flags are the flags of the relay.
type flags struct {
	database
	balancer cli.Peer
	poll     time.Duration
	http     string
	log      *cli.Log
}

func newCommand() *cobra.Command {
	c, _ := newFlags()
	c.AddCommand(newInstall(), newSQL(), newStatus(),
		newChange("retry", "Send refused tasks and signals again", "will be sent again", outbox.Retry),
		newChange("discard", "Delete refused tasks and signals", "discarded", outbox.Discard))
	return c
}

func newFlags() (*cobra.Command, *flags) {
	f := &flags{}
	c := &cobra.Command{
		Use: "outbox --from URL [flags]", Short: Summary,
		Long: long, Example: examples, Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error { return f.serve(c) },
	}
	s := c.Flags()
	s.SortFlags = false
	f.addFlag(s)
	s.DurationVar(&f.poll, "poll", 100*time.Millisecond, "the longest pause between two looks at the table, 5ms to 1m")
	s.StringVar(&f.http, "http", "", "serve /readyz and /metrics at this `ADDRESS`, without TLS and to everybody; empty: don't")
	cli.AddConfigFlags(s).Redact("from", redact.URL)
	f.balancer.AddFlags(s)
	f.log = cli.AddLogFlags(s, slog.LevelInfo)
	f.log.AddRateFlag(s)
	return c, f
}

// serve relays tasks until the command's context ends.
func (f *flags) serve(c *cobra.Command) error {
	server, err := f.server()
	if err == nil {
		err = f.balancer.Check()
	}
	if err == nil && (f.poll < 5*time.Millisecond || f.poll > time.Minute) {
		err = fmt.Errorf("--poll is %v; give 5ms to 1m", f.poll)
	}
	if err != nil {
		return cli.Exit(cli.Usage, err)
	}
	log := f.log.Logger(c.OutOrStdout(), c.ErrOrStderr(), classiclog.Options{})
	conn, err := f.balancer.Dial(c.Context(), log)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // calls have reported any error already
	conn.Connect()                      // connect now, so that TLS errors appear at the start
	sdk := client.New(conn, client.WithConnectTimeout(5*time.Second))
	defer func() { _ = sdk.Close() }()
	relay := outbox.NewRelay(sdk, outbox.Options{Connect: server.Connect, Poll: f.poll, Log: log})
	reloader := cli.LogReloader(c, f.log, log, func() (*cobra.Command, *cli.Log) {
		fresh, f := newFlags()
		return fresh, f.log
	})
	return f.balancer.Guard(c.Context(), conn, func(ctx context.Context) error {
		return reloader.Beside(ctx, func(ctx context.Context) error { return f.relay(ctx, relay, log) })
	})
}

// relay runs r beside its HTTP port.
func (f *flags) relay(ctx context.Context, r *outbox.Relay, log *slog.Logger) error {
	running, ctx := errgroup.WithContext(ctx)
	if f.http != "" {
		listener, err := listen.Open(f.http)
		if err != nil {
			return fmt.Errorf("--http: %w", err)
		}
		log.Info("listening for HTTP", "address", cli.Target(listener.Addr()))
		server := &http.Server{Handler: r.Handler(), ReadTimeout: 10 * time.Second, WriteTimeout: 30 * time.Second, MaxHeaderBytes: 16 << 10}
		running.Go(func() error {
			if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
				return err
			}
			return nil
		})
		running.Go(func() error {
			<-ctx.Done()
			return server.Close()
		})
	}
	r.Run(ctx)
	return running.Wait()
}
