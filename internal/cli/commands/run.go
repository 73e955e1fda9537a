package commands

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/core/task"
)

const runLong = `run stores a task that survives the end of this command and of the balancer,
and waits for its outcome. If --wait passes before that, or the connection
breaks, give the same line with the same --id again: it goes on waiting for the
same task, which does not run twice. While the balancer is unreachable, run says
so on standard error and tries again.

--follow prints what the handler sends while it runs, as 'client output' does.
Once there has been data, standard output has nothing else: an error, or a
result that differs from the data, goes to standard error.

Flags go before FUNCTION, as for submit. 'client enqueue' takes many tasks.

Exit codes: 0 the task has its result, 1 it has none, or none yet, 3 there was
no connection at the start.`

// runFlags are the command's flags.
type runFlags struct {
	caller
	taskFlags
	wait         time.Duration
	follows      bool
	enqueued     bool // --follow has stored the task
	payloadFlags payloadFlags
}

func newRun() *cobra.Command {
	f := &runFlags{}
	c := &cobra.Command{
		Use: "run [flags] FUNCTION PAYLOAD", Short: "Run a task that survives a broken connection, and print its result", Long: runLong,
		Example: "  client run --id order-8 --wait 5s sum 1,2\n  client run --follow summarize 'long text'", DisableFlagsInUseLine: true,
		PreRun: warnOfLateFlag,
		RunE: func(c *cobra.Command, args []string) error {
			if err := refuseEmptyTaskFlags(c.Flags()); err != nil {
				return err
			}
			function, payloads, err := f.payloadFlags.split(f.withPayload(args, &f.payloadFlags))
			if err == nil && f.wait < 0 {
				err = fmt.Errorf("--wait is %v; give more than 0", f.wait)
			}
			if err == nil {
				err = f.complete(function)
			}
			if err != nil {
				return cli.Exit(cli.Usage, err)
			}
			if f.payloadFlags.singleFile() {
				return f.runFile(c)
			}
			if len(f.payloadFlags.given) > 0 {
				if payloads, err = f.payloadFlags.read(c.Context(), c.InOrStdin()); err != nil {
					return err
				}
			}
			if len(payloads) != 1 {
				return cli.Usagef("there are %d payloads; give one, or use enqueue --wait", len(payloads))
			}
			f.task.Payload = []byte(payloads[0])
			return f.with(c, func(ctx context.Context) error { return f.run(ctx, nil) })
		},
	}
	c.ValidArgsFunction = firstOnly(complete(&f.balancer, functionNames))
	s := c.Flags()
	s.SetInterspersed(false)
	f.addFlags(s)
	f.payloadFlags.addFlags(s)
	s.DurationVar(&f.wait, "wait", 0, "how long to wait for the outcome (default for ever)")
	cli.PreferVariable(s, "wait", "REPARTO_RUN_WAIT")
	s.BoolVarP(&f.follows, "follow", "f", false, "print the task's data, log lines and progress while it runs")
	f.addDurable(s)
	s.Lookup("id").Usage = "the task's id: the same id with the same content is the same task (default a new one)"
	withoutVariables(s, "follow", "run-at", "delay", "expire-at", "max-attempts", "attempt-timeout", "backoff", "backoff-multiplier", "backoff-max", "backoff-jitter")
	return c
}

// runFile runs the task with a file of any size as its payload.
func (f *runFlags) runFile(cmd *cobra.Command) error {
	payload, end, err := openPayload(cmd.Context(), f.payloadFlags.given[0].text, cmd.InOrStdin())
	if err != nil {
		return err
	}
	defer end()
	f.task.Payload, err = io.ReadAll(io.LimitReader(payload, task.DefaultMaxPayload+1))
	switch {
	case cmd.Context().Err() != nil:
		return cli.Exit(cli.Interrupted, nil)
	case err != nil:
		return cli.Usagef("payload: %w", err)
	}
	whole := io.MultiReader(bytes.NewReader(f.task.Payload), payload)
	if file, ok := payload.(io.Seeker); ok {
		if _, err := file.Seek(-int64(len(f.task.Payload)), io.SeekCurrent); err == nil {
			whole = payload // it is uploaded in place
		}
	}
	return f.with(cmd, func(ctx context.Context) error { return f.run(ctx, whole) })
}

// await stores the task and waits for its outcome. whole, if not nil, reads a payload that may be
// too large for a message; the task has its beginning.
func (f *runFlags) await(ctx context.Context, whole io.Reader) (out client.Outcome, err error) {
	ran := false
	id, err := f.store(ctx, whole, func() (string, error) {
		out, err = f.client.Run(ctx, f.task)
		ran = err == nil
		return out.TaskID, err
	})
	if ran || err != nil {
		out.TaskID = id
		return out, err
	}
	return f.client.Wait(ctx, id)
}

// store calls send, which stores the task with the payload in its message. If the payload is too
// large for that, store uploads it and enqueues the task. It returns the task's ID.
func (f *runFlags) store(ctx context.Context, whole io.Reader, send func() (string, error)) (string, error) {
	if whole == nil || len(f.task.Payload) <= task.DefaultMaxPayload {
		id, err := send()
		byTransport := status.Code(err) == codes.ResourceExhausted && hasReason(err, "")
		if whole == nil || !byTransport && !hasReason(err, reason.PayloadTooLarge) {
			return id, err
		}
	}
	t := f.task
	t.Payload = nil
	r, err := f.client.EnqueueLarge(ctx, t, whole)
	return r.ID, err
}

// run runs the task and prints its outcome. See await for whole.
func (f *runFlags) run(ctx context.Context, whole io.Reader) error {
	f.noteDates(&f.caller)
	defer inBackground(ctx, func(ctx context.Context) { f.hints().noWorker(ctx, hintAfter, f.task.Function) })()
	waiting, cancel := within(ctx, f.wait)
	defer cancel()
	p, await := newOutputPrinter(&f.caller, client.OutputOptions{Follow: true}), f.await
	if f.follows {
		await = func(ctx context.Context, whole io.Reader) (client.Outcome, error) { return f.follow(ctx, p, whole) }
	}
	out, err := await(waiting, whole)
	id := out.TaskID
	if e, ok := errors.AsType[*client.Error](err); ok {
		id = cmp.Or(e.TaskID, id)
	}
	if failed, ok := errors.AsType[*client.TaskError](err); ok {
		id = failed.TaskID
	}
	switch {
	case ctx.Err() != nil && f.enqueued:
		f.unfinished = append(f.unfinished, id)
		return ctx.Err()
	case ctx.Err() != nil && id == "": // it was not sent
		return ctx.Err()
	case ctx.Err() != nil:
		f.unsure = append(f.unsure, id)
		return ctx.Err()
	case err != nil && waiting.Err() != nil:
		return fmt.Errorf("no outcome after %v; to go on waiting, run the same line again with --id %s", f.wait, display.Clean(id))
	}
	if out.TaskID = id; p.hasData {
		return f.afterData(ctx, p, out, err)
	}
	if hasReason(err, reason.ResultIsBlob) && !f.asJSON() {
		_, err := f.save(ctx, id, "-")
		return err
	}
	ok, err := f.waited(ctx, ctx, out, err, 0)
	if err == nil && !ok {
		return cli.Exit(cli.Failed, nil)
	}
	return err
}
