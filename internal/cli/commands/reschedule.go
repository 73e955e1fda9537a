package commands

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

func newRunNow() *cobra.Command {
	cmd := givingNewTime("run-now", "End the delay or the backoff of tasks", "queued", &client.NewTime{})
	cmd.Example = "  client run-now order-7\n  client run-now --all --function mail.send --retries-only"
	return cmd
}

func newReschedule() *cobra.Command {
	var to client.NewTime
	cmd := givingNewTime("reschedule", "Move tasks in a delay or a backoff to another time", "moved", &to)
	cmd.Example = "  client reschedule --delay 2h order-7\n" +
		"  client reschedule --all --key acme --run-at 2027-01-31T18:00:00Z --ttl 1d"
	flags := cmd.Flags()
	runAt := flags.String("run-at", "", "the new `TIME`, such as 2027-01-31T18:00:00Z")
	flags.DurationVar(&to.Delay, "delay", 0, "the time from now to the new time")
	flags.DurationVar(&to.TTL, "ttl", 0, "the time from the new time to a new deadline (default: only a default one moves)")
	withoutVariables(flags, "run-at", "delay", "ttl") // these are for new tasks
	run := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if flags.Changed("delay") == (*runAt != "") {
			return cli.Usagef("give either --delay or --run-at, or use reparto run-now")
		}
		to.RunAt, err = parseTime("--run-at", *runAt)
		if err != nil {
			return cli.Usagef("%v", err)
		}
		if *runAt != "" && time.Since(to.RunAt) > time.Minute { // as with a wrong year or time zone
			return cli.Usagef("--run-at %s has passed: give a later time, or use reparto run-now", *runAt)
		}
		return run(cmd, args)
	}
	return cmd
}

// givingNewTime returns a command that gives tasks the time *to, which it reads when it runs.
func givingNewTime(use, about, done string, to *client.NewTime) *cobra.Command {
	c := &caller{}
	one := func(c *caller, ctx context.Context, id string) error {
		return c.printState(c.client.Reschedule(ctx, id, *to))
	}
	cmd := aboutTasksOf(c, use, about, taskIDsIn(client.Scheduled), one)
	retriesOnly := cmd.Flags().Bool("retries-only", false, "with --all: only tasks that have failed before, not delayed ones")
	withoutVariables(cmd.Flags(), "retries-only")
	cli.OneValue(cmd.Flags(), "retries-only")
	all := func(on *client.Client, ctx context.Context, f client.Filter, o client.BulkOptions) (client.BulkResult, error) {
		return on.RescheduleTasks(ctx, f, *to, client.RescheduleOptions{DryRun: o.DryRun, RetriesOnly: *retriesOnly})
	}
	checkArgs := withAll(cmd, c, done, all, client.Scheduled).Args
	withoutVariables(cmd.Flags(), "state") // there is only one to choose
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if isAll, _ := cmd.Flags().GetBool("all"); *retriesOnly && !isAll {
			return cli.Usagef("--retries-only needs --all")
		}
		return checkArgs(cmd, args)
	}
	return cmd
}

// noteNotMoved says how many tasks a command has left at their times.
func (c *caller) noteNotMoved(command string, tasks int64) {
	c.notef("left out: %s with more to wait for, with an earlier deadline (see --ttl), or that you may not submit; "+
		"reparto %s ID says why", display.Count(int(tasks), "task", "tasks"), command)
}
