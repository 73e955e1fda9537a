package commands

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

// aboutTasks returns a command that calls do for each of its task IDs. The shell
// completes those that are offered.
func aboutTasks(use, about string, offered names, do func(c *caller, ctx context.Context, id string) error) *cobra.Command {
	return aboutTasksOf(&caller{}, use, about, offered, do)
}

func aboutTasksOf(c *caller, use, about string, offered names, do func(c *caller, ctx context.Context, id string) error) *cobra.Command {
	cmd := &cobra.Command{
		Use: use + " [flags] ID...", Short: about, Long: about + ".\n\n" + idsFromStdin, Args: cobra.MinimumNArgs(1), DisableFlagsInUseLine: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			ids, err := taskIDs(cmd.Context(), args, cmd.InOrStdin())
			if err != nil {
				return err
			}
			return c.each(cmd, ids, func(ctx context.Context, id string) error { return do(c, ctx, id) })
		},
	}
	c.addFlags(cmd.Flags())
	cmd.ValidArgsFunction = complete(&c.balancer, offered)
	return cmd
}

func newGet() *cobra.Command {
	return aboutTasks("get", "Show all details of enqueued tasks", taskIDsIn(), func(c *caller, ctx context.Context, id string) error {
		t, err := c.client.Get(ctx, id, client.WithPayload(), client.WithSteps())
		if err != nil {
			return err
		}
		defer c.noteKeptEnding(ctx, &t)
		return c.show(t)
	})
}

func newCancel() *cobra.Command {
	c, states := &caller{}, []client.State{client.Scheduled, client.Queued, client.Running}
	cmd := aboutTasksOf(c, "cancel", "End enqueued tasks that have no outcome yet", taskIDsIn(states...), func(c *caller, ctx context.Context, id string) error {
		t, err := c.client.CancelTask(ctx, id)
		return c.printState(t, err)
	})
	cmd.Example = "  client cancel order-7\n  client cancel --all --function images.scale --older-than 1h --dry-run"
	cancelAll := func(
		to *client.Client, ctx context.Context, f client.Filter, o client.BulkOptions,
	) (client.BulkResult, error) {
		return to.CancelTasks(ctx, f, o)
	}
	return withAll(cmd, c, "cancelled", cancelAll, states...)
}

func newRetry() *cobra.Command {
	c, states := &caller{}, []client.State{client.Failed, client.Cancelled, client.Expired}
	var o client.RetryOptions
	var cmd *cobra.Command
	cmd = aboutTasksOf(c, "retry", "Queue failed, cancelled or expired tasks again", taskIDsIn(states...), func(c *caller, ctx context.Context, id string) error {
		o.DryRun = cmd.Flags().Lookup("dry-run").Value.String() == "true"
		t, dependents, err := c.client.RetryTaskWith(ctx, id, o)
		defer c.noteDependents(cmd.Flags(), dependents, o.DryRun)
		if err == nil && o.DryRun {
			return c.printPlan(t)
		}
		defer c.noteAdvice(t)
		defer c.noteKeptFailures(id, t.FailedSteps)
		defer c.noteRepair(&t)
		t.FailedSteps = nil // like the saved steps, they are only in the JSON of get
		if err == nil && o.From == "" {
			defer c.noteKeptSteps(ctx, &t)
		}
		return c.printState(t, err)
	})
	cmd.Example = "  client retry order-7\n  client retry order-7 --from charge --dry-run\n" +
		"  client retry order-7 --repeat charge\n  client retry --all --reason WORKER_LOST"
	cmd.Flags().BoolVar(&o.Dependents, "dependents", false, "also retry the tasks that are cancelled because of these")
	cmd.Flags().StringVar(&o.From, "from", "",
		"forget the step, sleep, receive or child `NAME`, and all that was saved after it; steps get new keys; "+
			":end forgets nothing")
	cmd.Flags().BoolVar(&o.DropSignal, "drop-signal", false, "delete the signal that the receive of --from has taken")
	withoutVariables(cmd.Flags(), "from", "drop-signal")
	cli.OneValue(cmd.Flags(), "from")
	retryAll := func(to *client.Client, ctx context.Context, f client.Filter, all client.BulkOptions) (client.BulkResult, error) {
		all.Dependents = o.Dependents
		byHand := c.cancelledByHand(ctx, f)
		r, err := to.RetryTasks(ctx, f, all)
		if err == nil && byHand > 0 {
			c.notef("included: %s cancelled by hand; --state failed leaves such tasks out",
				display.Count(byHand, "task that was", "tasks that were"))
		}
		if status.Code(err) == codes.Unavailable && all.Dependents && !all.DryRun {
			c.notef("if it has queued tasks, a repeat misses their dependents; reparto list --reason %s shows them", reason.DependencyFailed)
		}
		return r, err
	}
	withAll(cmd, c, "queued again", retryAll, states...)
	cmd.Flags().Lookup("dry-run").Usage = "only show what the retry would repeat; with --all, only count the tasks"
	cmd.Args = cobra.MatchAll(checkFrom, cmd.Args)
	o.Repeat = addRepeatFlags(cmd)
	return cmd
}

func newDelete() *cobra.Command {
	c, states := &caller{}, finalStates
	cmd := aboutTasksOf(c, "delete", "Delete finished tasks before their retention has passed", taskIDsIn(states...), func(c *caller, ctx context.Context, id string) error {
		if err := c.client.DeleteTask(ctx, id); err != nil {
			return err
		}
		if c.asJSON() {
			return c.json(struct {
				ID      string `json:"task_id"`
				Deleted bool   `json:"deleted"`
			}{id, true})
		}
		c.printf("%s deleted\n", display.Clean(id))
		return nil
	})
	cmd.Example = "  client delete order-7\n  client delete --all --state failed --older-than 3d --dry-run"
	deleteAll := func(
		to *client.Client, ctx context.Context, f client.Filter, o client.BulkOptions,
	) (client.BulkResult, error) {
		return to.DeleteTasks(ctx, f, o)
	}
	return withAll(cmd, c, "deleted", deleteAll, states...)
}

func newExplain() *cobra.Command {
	return aboutTasks("explain", "Show why enqueued tasks are in their states", taskIDsIn(), func(c *caller, ctx context.Context, id string) error {
		x, err := c.client.Explain(ctx, id)
		if err != nil {
			return err
		}
		if c.asJSON() {
			return c.json(x)
		}
		c.printf("%s\n", display.Wrap(fmt.Sprintf("%s %s: %s", display.Clean(x.ID), stateOf(x.State, x.Waiting), cli.Advice(display.Clean(x.Text))), c.width, 0))
		c.printLastStack(ctx, &x)
		return nil
	})
}

// printState prints a task's new state.
func (c *caller) printState(t client.TaskInfo, err error) error {
	if err != nil {
		return err
	}
	if c.asJSON() {
		return c.json(t)
	}
	c.printf("%s %s\n", display.Clean(t.ID), t.State)
	return nil
}

// show prints all details of a task.
func (c *caller) show(t client.TaskInfo) error {
	if c.asJSON() {
		return c.json(t)
	}
	all := [][2]string{
		{"id", display.Clean(t.ID)},
		{"function", display.Clean(t.Function)},
		{"state", taskState(&t)},
		{"priority", strconv.Itoa(t.Priority)},
		{"enqueued", display.At(t.Enqueued)},
	}
	add := func(name, value string, there bool) {
		if there {
			all = append(all, [2]string{name, value})
		}
	}
	add("key", display.Clean(t.Key), t.Key != "")
	add("manual", "yes", t.Manual)
	add("unique", display.Clean(t.Unique), t.Unique != "")
	add("unique until", "start", t.UniqueUntilStart)
	add("progress", progressText(t.Progress), t.Progress != nil)
	add("in step", c.stepTry(t.RunningStep), t.RunningStep.Name != "")
	add("may run", display.At(t.RunAt), !t.RunAt.IsZero() && t.Finished.IsZero())
	add("expires", display.At(t.ExpireAt), t.Finished.IsZero())
	add("finished", display.At(t.Finished), !t.Finished.IsZero())
	add("kept until", display.At(t.ForgetAt), !t.ForgetAt.IsZero())
	add("attempts", attemptsText(&t), true)
	for _, k := range slices.Sorted(maps.Keys(t.Metadata)) {
		add("metadata", c.short(k+"="+t.Metadata[k], 100), true)
	}
	all = append(all, runFields(&t)...)
	all = append(all, signalFields(&t)...)
	all = append(all, c.graphFields(t)...)
	add("on finish", display.Clean(t.OnFinish.Function), t.OnFinish.Function != "")
	add("callback", display.Clean(t.CallbackID), t.CallbackID != "")
	add("payload", c.data(t.Payload, t.PayloadBlob, t.ContentWithheld), true)
	add("result", c.data(t.Result, t.ResultBlob, t.ContentWithheld), t.State == client.Succeeded)
	if t.Err != nil {
		add("failure", c.failure(t.Err, 300), true)
	}
	c.fields(all)
	if err := c.printSteps(&t); err != nil {
		return err
	}
	if err := c.printFailedSteps(t.FailedSteps); err != nil {
		return err
	}
	if err := c.printSignals(t.Signals); err != nil {
		return err
	}
	if len(t.Attempts) == 0 {
		return c.out.failed()
	}
	c.printf("\n")
	if err := c.table(attemptColumns, c.attempts(t.Attempts)); err != nil {
		return err
	}
	c.printStacks(t.Attempts)
	return c.out.failed()
}

var attemptColumns = []display.Column{{Head: "ATTEMPT"}, {Head: "WORKER", Least: 15}, {Head: "STARTED"}, {Head: "TOOK"}, {Head: "ENDED", Least: 10}}

func (c *caller) attempts(list []client.Attempt) (rows [][]string) {
	for _, a := range list {
		took, ended := "-", "runs"
		if !a.Ended.IsZero() {
			took, ended = timespan.Rounded(a.Ended.Sub(a.Started)), "result"
		}
		if a.Err != nil && failureOf(a.Err).Reason == string(reason.Suspended) {
			ended = cmp.Or(c.short(failedTry(a.Err), 120), "suspended")
		} else if a.Err != nil && failureOf(a.Err).Reason == string(reason.Snoozed) {
			ended = strings.TrimSuffix("put off by its handler: "+c.short(failureOf(a.Err).Message, 96), ": ")
		} else if a.Err != nil {
			ended = c.failure(a.Err, 120)
		}
		rows = append(rows, []string{strconv.Itoa(a.Number), display.Clean(cmp.Or(a.AnsweredBy, a.WorkerID, "-")), display.Moment(a.Started), took, ended})
	}
	return rows
}

// failure formats an error with its reason, in at most this many characters.
func (c *caller) failure(err error, most int) string {
	e := failureOf(err)
	if e.ErrorType != "" {
		e.Message += " (" + e.ErrorType + ")"
	}
	return c.short(inStep(e.Step)+e.Reason+": "+e.Message, most)
}

// data formats bytes as text if they are UTF-8, and with their number.
func (c *caller) data(b []byte, stored *client.Blob, withheld bool) string {
	if withheld {
		return "withheld: you may not see it"
	}
	if stored != nil {
		return display.Size(stored.Size) + " in the blob store"
	}
	bytes := display.Count(len(b), "byte", "bytes")
	if !utf8.Valid(b) {
		return bytes + " that are not text"
	}
	return c.short(string(b), 100) + " (" + bytes + ")"
}
