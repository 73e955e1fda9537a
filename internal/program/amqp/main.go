// Package amqp is the program that runs the messages of RabbitMQ queues as tasks of a balancer.
package amqp

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/border/amqp"
	"reparto/internal/border/textport/classiclog"
	"reparto/internal/cli"
	"reparto/internal/cli/tracing"
	"reparto/internal/core/task"
	"reparto/internal/engine/link/rabbit"
	"reparto/internal/text/redact"
	"reparto/internal/wire/warn"
)

// Main runs the program with the arguments of the process, and ends the process.
func Main() { os.Exit(cli.Main(run)) }

func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return cli.Run(ctx, newCommand(), args, stdin, stdout, stderr)
}

// Summary says in one line what the program does.
const Summary = "Run the messages of RabbitMQ queues as tasks"

const long = `amqp lets programs that speak only AMQP use a balancer. Each message of a RabbitMQ
queue becomes a durable task. If the message has a reply_to, the outcome is
published there.

The queues must exist; amqp never declares any. A message that the balancer refuses
for good, such as a too large one, moves to the queue QUEUE.refused. If that queue
is missing or not writable, amqp does not start; see --refused.
While the balancer is unreachable or full, messages wait in RabbitMQ.

A message is acknowledged once its task is stored or, if it has a reply_to, once
the reply is confirmed. So nothing is lost if amqp, RabbitMQ or the balancer
stops. Give each message a message_id: otherwise its task may run twice then.

With --reject-failed, the message of a task that fails, expires or is cancelled
moves to that queue too. Publish it again to run the task again.

SIGTERM or Ctrl-C makes amqp stop within 5 seconds. Replies that are still missing
are published by its next run.

Exit codes: 0 stopped by a signal, 1 an error, 2 wrong usage, 3 TLS with the
balancer is impossible.`

const examples = `  amqp --from orders=sum
  REPARTO_RABBITMQ=amqps://user:password@mq.example/shop amqp --from orders=sum --from mail=send-mail`

// flags are the command's flags.
type flags struct {
	balancer cli.Peer
	from     cli.Pairs
	rabbitMQ string
	prefetch int
	reject   bool
	refused  string
	log      *cli.Log
}

func newCommand() *cobra.Command {
	c, _ := newFlags()
	return c
}

func newFlags() (*cobra.Command, *flags) {
	f := &flags{}
	c := &cobra.Command{
		Use:     "amqp --from QUEUE=FUNCTION [flags]",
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
	s.Var(&f.from, "from", "consume a queue, and run its messages as tasks of a function: `QUEUE=FUNCTION`; may be repeated")
	s.StringVar(&f.rabbitMQ, "rabbitmq", "amqp://localhost", "`URL` of RabbitMQ: amqp://USER:PASSWORD@HOST:PORT/VHOST, or amqps://…?cacertfile=FILE for TLS. Other users can read a command line: set a password in the environment or the file")
	s.IntVar(&f.prefetch, "prefetch", 1000, "maximum messages of a queue that wait for the balancer or for their outcome, 1 to 65535; they are in memory meanwhile")
	s.BoolVar(&f.reject, "reject-failed", false, "keep each message until its task has ended, and treat it as refused unless the task has succeeded; publishing it again then runs the task again")
	s.StringVar(&f.refused, "refused", "", "the `QUEUE` for refused messages, or dead-letter to reject them, "+
		"which deletes them unless their queue has a dead-letter exchange (default: each queue's name and .refused)")
	cli.AddConfigFlags(s).Redact("rabbitmq", redact.URL)
	f.balancer.AddFlags(s)
	f.log = cli.AddLogFlags(s, slog.LevelInfo)
	f.log.AddRateFlag(s)
	return c, f
}

// check validates the flags, with errors in terms of the command line.
func (f *flags) check() error {
	if err := f.balancer.Check(); err != nil {
		return err
	}
	if len(f.from) == 0 {
		return errors.New("no queue is given; name one with --from QUEUE=FUNCTION")
	}
	for queue, function := range f.from {
		if err := task.CheckFunction(function); err != nil {
			return fmt.Errorf("--from %s=%s: %w", queue, function, err)
		}
	}
	if _, consumed := f.from[f.refused]; consumed && f.refused != amqp.DeadLetter {
		return fmt.Errorf("--refused %s is also a queue of --from, so its messages would circle; name another", f.refused)
	}
	if err := rabbit.Check(f.rabbitMQ); err != nil {
		return fmt.Errorf("--rabbitmq: %w", err)
	}
	if f.prefetch < 1 || f.prefetch > 65535 {
		return fmt.Errorf("--prefetch is %d; give 1 to 65535", f.prefetch)
	}
	return nil
}

// serve consumes the queues until the command's context ends.
func (f *flags) serve(c *cobra.Command) error {
	ctx := c.Context()
	if err := f.check(); err != nil {
		return cli.Exit(cli.Usage, err)
	}
	log := f.log.Logger(c.OutOrStdout(), c.ErrOrStderr(), classiclog.Options{})
	traces, err := tracing.ForCommand(ctx, "amqp", log)
	if err != nil {
		return err
	}
	defer traces.Close()
	conn, err := f.balancer.Dial(ctx, log)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // calls have reported any error already
	conn.Connect()                      // connect now, so that TLS errors appear at the start
	sdk := client.New(conn, client.WithTracerProvider(traces.Tracers()))
	defer func() { _ = sdk.Close() }()
	warn.Of(sdk).To = log
	if f.reject { // a message with the ID of a failed task is then rejected, or runs that task again
		warn.Of(sdk).To = slog.New(slog.DiscardHandler)
	}
	return f.balancer.Guard(ctx, conn, func(ctx context.Context) error {
		r := cli.LogReloader(c, f.log, log, func() (*cobra.Command, *cli.Log) {
			fresh, f := newFlags()
			return fresh, f.log
		})
		return r.Beside(ctx, func(ctx context.Context) error {
			return amqp.Run(ctx, sdk, amqp.Options{
				URL: f.rabbitMQ, Functions: f.from, Prefetch: f.prefetch, RejectFailed: f.reject, Refused: f.refused, Log: log,
			})
		})
	})
}
