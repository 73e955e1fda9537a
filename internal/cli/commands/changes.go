package commands

import (
	"context"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

const watchLong = `watch prints a line whenever an enqueued task changes: its id, its new state,
and its result or failure. With IDs, it first prints their current states, and
ends when all have their outcomes. Without IDs, it prints the changes of all
tasks from now on, at all balancers that share the store, until Ctrl-C. If the
connection breaks, watch goes on with the next one and misses no outcome, but
may print a line twice.

With --output json each line has a "seq". To miss nothing between two runs of
watch, give the last one to --after.

Exit codes: 0 every task has its result, 1 a task has none.`

func newWatch() *cobra.Command {
	c := &caller{}
	var after uint64
	cmd := &cobra.Command{
		Use: "watch [flags] [ID...]", Short: "Print the changes of enqueued tasks as they happen", Long: watchLong,
		Example: "  client watch order-8\n  client watch --output json --after 1790000000000000", DisableFlagsInUseLine: true,
	}
	c.addFlags(cmd.Flags())
	c.addWideFlag(cmd.Flags())
	cmd.Flags().Uint64Var(&after, "after", 0, "without IDs: begin with the outcomes since this `SEQ`")
	cmd.ValidArgsFunction = complete(&c.balancer, taskIDsIn())
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ids, err := taskIDs(cmd.Context(), args, cmd.InOrStdin())
		if err != nil {
			return err
		}
		if len(args) > 0 && len(ids) == 0 {
			return nil // standard input names no task
		}
		failed := false
		err = c.with(cmd, func(ctx context.Context) error {
			failed, err = c.watchTasks(ctx, client.Watched{IDs: ids, All: len(args) == 0, After: after})
			return err
		})
		if err == nil && failed && len(ids) > 0 {
			return cli.Exit(cli.Failed, nil)
		}
		return err
	}
	return cmd
}

// watchTasks prints changes, and reports whether a task had no result.
func (c *caller) watchTasks(ctx context.Context, w client.Watched) (failed bool, err error) {
	for change, err := range c.client.Watch(ctx, w) {
		if err != nil {
			return failed, err
		}
		t := &change.Task
		failed = failed || t.Err != nil || t.State == ""
		if c.asJSON() {
			err = c.json(change)
		} else {
			c.printf("%s %s\n", display.Clean(t.ID), c.newState(t))
			err = c.out.failed()
		}
		if err != nil {
			return failed, err
		}
	}
	return failed, nil
}

// newState describes a task's state in a line.
func (c *caller) newState(t *client.TaskInfo) string {
	switch {
	case t.State == "":
		return "does not exist"
	case t.Err != nil:
		return string(t.State) + ": " + c.short(t.Err.Error(), 200)
	case t.State == client.Succeeded && t.ContentWithheld:
		return string(t.State) + ", but you may not see the result"
	case t.ResultBlob != nil:
		return string(t.State) + ": " + display.Size(t.ResultBlob.Size) + " in the blob store"
	case t.State == client.Succeeded && utf8.Valid(t.Result):
		return string(t.State) + ": " + c.short(string(t.Result), 200)
	}
	return string(t.State)
}
