package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/status"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/wire/warn"
)

const waitLong = `wait waits for the outcomes of enqueued tasks and prints their results, one per
line and in the order of the ids. For a task that failed, was cancelled or
expired, it prints ERROR: and the message. While the balancer is unreachable,
for example during a restart, wait says so on standard error and keeps waiting.
Ctrl-C does not stop the tasks.

Exit codes: 0 every task has its result, 1 a task has none, 3 there was no
connection at the start. With --unordered, outcomes are printed as the tasks
end, each after its id.

` + idsFromStdin

func newWait() *cobra.Command {
	var timeout, arrival time.Duration
	var unordered bool
	var file string
	c := &caller{}
	cmd := &cobra.Command{
		Use: "wait [flags] ID...", Short: "Wait for the outcomes of enqueued tasks, and print them", Long: waitLong,
		Args: cobra.MinimumNArgs(1), DisableFlagsInUseLine: true,
	}
	c.addFlags(cmd.Flags())
	cmd.Flags().DurationVar(&timeout, "timeout", 0, "how long to wait for each, or with --unordered for all (default for ever)")
	cmd.Flags().DurationVar(&arrival, "arrival", 0, "first wait this long for tasks that don't exist yet, such as those in an outbox")
	cmd.Flags().BoolVar(&unordered, "unordered", false, "print outcomes as the tasks end, each after its id")
	cmd.Flags().StringVarP(&file, "output-file", "o", "", "write the result of a single task to this `FILE`, unchanged and of any size; - is standard output")
	cmd.ValidArgsFunction = complete(&c.balancer, taskIDsIn())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if timeout < 0 {
			return cli.Usagef("--timeout is %v; give more than 0", timeout)
		}
		if arrival < 0 {
			return cli.Usagef("--arrival is %v; give more than 0", arrival)
		}
		ids, err := taskIDs(cmd.Context(), args, cmd.InOrStdin())
		if err != nil {
			return err
		}
		if file != "" && (len(ids) != 1 || unordered || c.asJSON()) {
			return cli.Usagef("-o takes the result of a single task as it is: give one ID, without --unordered and --output json")
		}
		failed := false
		err = c.with(cmd, func(ctx context.Context) error {
			c.awaitArrival(ctx, ids, arrival)
			defer inBackground(ctx, func(ctx context.Context) { c.hints().queued(ctx, hintAfter, ids) })()
			if file != "" {
				waiting, cancel := within(ctx, timeout)
				defer cancel()
				ok, err := c.save(waiting, ids[0], file)
				failed = err == nil && !ok
				return err
			}
			if unordered {
				ok, err := c.waitForAll(ctx, ids, timeout)
				failed = err == nil && !ok
				return err
			}
			ok, err := c.waitInOrder(ctx, ids, timeout)
			failed = err == nil && !ok
			return err
		})
		if err == nil && failed {
			return cli.Exit(cli.Failed, nil)
		}
		return err
	}
	return cmd
}

// awaitArrival returns when all tasks exist, or after the timeout.
func (c *caller) awaitArrival(ctx context.Context, ids []string, timeout time.Duration) {
	end := time.Now().Add(timeout)
	for _, id := range ids {
		if left := time.Until(end); left > 0 {
			_, _ = c.client.WaitForArrival(ctx, id, left) // the wait for its outcome reports any error
		}
	}
}

// waitFor waits for a task, prints its outcome, and reports whether the task succeeded. A
// timeout of 0 means no limit. If the balancer is unreachable, it keeps waiting, and
// waitLog prints why.
func (c *caller) waitFor(ctx context.Context, id string, timeout time.Duration) (bool, error) {
	waiting, cancel := within(ctx, timeout)
	defer cancel()
	out, err := c.client.Wait(waiting, id)
	if ctx.Err() != nil {
		c.unfinished = append(c.unfinished, id)
		return false, ctx.Err()
	}
	out.TaskID = id
	return c.waited(ctx, waiting, out, err, timeout)
}

// waited prints what Wait returned under the context waiting, which had the timeout, and
// reports whether it is a result.
func (c *caller) waited(ctx, waiting context.Context, out client.Outcome, err error, timeout time.Duration) (bool, error) {
	id := out.TaskID
	passed := waiting.Err() != nil && ctx.Err() == nil
	if err != nil && !passed && !isOutcome(err) {
		return false, err
	}
	if !passed && !c.asJSON() {
		return c.outcome(ctx, id, out.Result, err)
	}
	t, err := c.client.Get(ctx, id, client.WithPayload())
	switch {
	case err != nil:
		return false, err
	case t.Finished.IsZero():
		return false, fmt.Errorf("the task is still %s after %v; '%s explain %s' says why", t.State, timeout, c.program, asArguments(id))
	case c.asJSON():
		return t.Err == nil, c.json(t)
	case t.Err == nil && (t.ContentWithheld || t.ResultBlob != nil): // it has just succeeded, and t lacks the result
		return c.waitFor(ctx, id, 0)
	}
	return c.outcome(ctx, id, t.Result, t.Err)
}

// isOutcome reports whether an error of Wait is the task's outcome.
func isOutcome(err error) bool {
	if _, failed := errors.AsType[*client.TaskError](err); failed {
		return true
	}
	return hasReason(err, reason.TaskCancelled) || hasReason(err, reason.TaskExpired)
}

func hasReason(err error, why reason.Reason) bool {
	e, ok := errors.AsType[*client.Error](err)
	return ok && e.Reason == string(why)
}

// outcome prints the result or the failure, and returns true for a result.
func (c *caller) outcome(ctx context.Context, id string, result []byte, failure error) (bool, error) {
	if c.withIDs {
		c.printf("%s ", display.Clean(id))
	}
	if failure != nil {
		c.printf("ERROR: %s\n", display.Clean(failure.Error()))
		c.noteFailedStep(ctx, failure)
		return false, nil
	}
	if !bytes.HasSuffix(result, []byte("\n")) {
		result = append(result, '\n')
	}
	_, err := c.out.Write(result)
	return true, err
}

// waitLog is a log handler that prints why client.Wait keeps waiting, and that a watch has no
// store to watch. It drops all other lines.
type waitLog struct {
	to   io.Writer
	mu   sync.Mutex
	last string
}

// Enabled and the three below implement slog.Handler.
func (l *waitLog) Enabled(context.Context, slog.Level) bool { return true }
func (l *waitLog) WithAttrs([]slog.Attr) slog.Handler       { return l }
func (l *waitLog) WithGroup(string) slog.Handler            { return l }

func (l *waitLog) Handle(_ context.Context, r slog.Record) error {
	if r.Message == warn.OnlyUnfinished {
		_, err := fmt.Fprintln(l.to, r.Message+"; if they should not run, use reparto cancel --all with this filter")
		return err
	}
	if r.Level == slog.LevelWarn { // the commands report an ended task themselves, or retry it
		return nil
	}
	id, why, storeFails := "", "", false
	for a := range r.Attrs {
		switch err, _ := a.Value.Any().(error); {
		case a.Key == "task_id":
			id = a.Value.String()
		case err != nil:
			why, storeFails = display.Clean(display.DialError(err).Error()), isStoreFault(err)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if id == "" && !storeFails || why == l.last { // print the same error only once
		return nil
	}
	l.last = why
	if id != "" {
		id = " for task " + display.Clean(id)
	}
	_, err := fmt.Fprintf(l.to, "still waiting%s: %s\n", id, why)
	return err
}

func isStoreFault(err error) bool {
	return slices.ContainsFunc(status.Convert(err).Details(), func(detail any) bool {
		info, ok := detail.(*errdetails.ErrorInfo)
		return ok && info.GetReason() == string(reason.StoreUnavailable)
	})
}

// maxNamed is how many unfinished tasks a message names.
const maxNamed = 10

// noteInterrupted prints, after an interruption, which tasks go on, and how to get their
// outcomes.
func (c *caller) noteInterrupted() {
	for _, note := range []struct {
		ids             []string
		one, many, next string
	}{
		{c.unfinished, "task goes on", "tasks go on", "wait"},
		{c.unsure, "task may have been enqueued", "tasks may have been enqueued", "get"},
	} {
		n := len(note.ids)
		switch about := display.Count(n, note.one, note.many); {
		case n > maxNamed:
			c.notef("interrupted; %s: see '%s list'", about, c.program)
		case n > 0:
			c.notef("interrupted; %s: %s %s %s", about, c.program, note.next, asArguments(note.ids...))
		}
	}
}
