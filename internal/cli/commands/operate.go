package commands

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"reparto/client/admin"
	"reparto/internal/cli"
	"reparto/internal/cli/dashboard"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

func newWorkers() *cobra.Command {
	c := &caller{}
	var function string
	cmd := &cobra.Command{
		Use: "workers [flags]", Short: "List the connected workers", Args: cobra.NoArgs, DisableFlagsInUseLine: true,
		Long: `workers lists the connected workers with their free slots, how many tasks each
has done and failed, how long it has been connected, and the time since its last
message. DONE counts all answers, including errors.

The state failing means that five tasks of one function have failed in a row
while other workers have succeeded. It ends with any other answer, or a minute
after the last error. --output json names the functions.

The state stuck(N) means that N slots are held by handlers that have not
returned although their attempts have ended. --output json names their tasks.

` + workerFiguresLong,
	}
	c.addFlags(cmd.Flags())
	cmd.Flags().StringVar(&function, "function", "", "only workers that offer this function")
	_ = cmd.RegisterFlagCompletionFunc("function", complete(&c.balancer, functionNames)) // the flag exists
	c.addWatchFlags(cmd.Flags())
	c.addClusterFlag(cmd.Flags(), "list the workers of all balancers that share the store, once for each balancer")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.withView(cmd, func(ctx context.Context) error { return c.workers(ctx, function) })
	}
	return cmd
}

func (c *caller) workers(ctx context.Context, function string) error {
	var rows [][]string
	v := c.scoped()
	for w, err := range v.Workers(ctx, function) {
		if err == nil && c.asJSON() {
			err = c.json(w)
		}
		if err != nil {
			return err
		}
		rows = append(rows, c.workerRow(w))
	}
	defer c.noteScope(v.Coverage())
	if c.asJSON() {
		return nil
	}
	return c.table(c.workerColumns(), rows)
}

func (c *caller) workerRow(w admin.Worker) []string {
	cells := []string{
		display.Clean(w.ID), dashboard.PeerAddress(w.Address), dashboard.WorkerState(w), fmt.Sprintf("%d/%d", w.FreeSlots, w.Slots),
		strconv.FormatInt(w.Done, 10), strconv.FormatInt(w.Failed, 10),
		timespan.Rounded(w.Connected), timespan.Rounded(w.LastHeard), c.short(strings.Join(w.Functions, ","), 60),
	}
	cells = append(cells, c.workerFigures(w)...)
	if c.cluster {
		cells = slices.Insert(cells, 1, cmp.Or(display.Clean(w.Node), "-"))
	}
	return cells
}

// workerColumns returns the columns of workerRow. Their ranks follow those of workerFiguresColumns.
func (c *caller) workerColumns() []display.Column {
	columns := []display.Column{
		{Head: "WORKER", Least: max(15, c.width/2)}, // the IDs of a pool often differ only at their ends
		{Head: "ADDRESS", Least: 15, Rank: 3}, {Head: "STATE"}, {Head: "FREE"},
		{Head: "DONE", Rank: 5}, {Head: "FAILED", Rank: 5}, {Head: "CONNECTED", Rank: 7}, {Head: "HEARD", Rank: 6},
		{Head: "FUNCTIONS", Least: 12, Rank: 8},
	}
	columns = append(columns, workerFiguresColumns(c.width)...)
	if c.cluster {
		columns = dashboard.WithBalancer(columns)
	}
	return columns
}

func newFunctions() *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{
		Use: "functions [flags]", Short: "List the functions that have a worker, a task or limits", Long: functionsLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true,
	}
	c.addFlags(cmd.Flags())
	c.addWatchFlags(cmd.Flags())
	cmd.AddCommand(newLimits(), newKeys())
	c.addClusterFlag(cmd.Flags(), "add up the numbers of all balancers that share the store")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.withView(cmd, func(ctx context.Context) error {
			v := c.scoped()
			if err := c.printFunctions(v.Functions(ctx)); err != nil {
				return err
			}
			c.noteScope(v.Coverage())
			return nil
		})
	}
	return cmd
}

const functionsLong = `functions lists the functions with their queues and workers. SCHED is the number
of tasks that wait for their time or for another attempt, OLDEST how long the
oldest queued task has waited, IN/s and OUT/s the tasks per second of the last
minute.

` + dashboard.LatencyLong

func (c *caller) printFunctions(list iter.Seq2[admin.Function, error]) error {
	var rows []dashboard.Row
	for f, err := range list {
		if err == nil && c.asJSON() {
			err = c.json(f)
		}
		if err != nil {
			return err
		}
		rows = append(rows, dashboard.FunctionRow(f))
	}
	if c.asJSON() {
		return nil
	}
	return c.table(dashboard.FunctionColumns, dashboard.Texts(rows))
}

// forNames returns a command that calls do for each argument and prints the result.
func forNames(use, about, long string, offered names, do func(c *caller, ctx context.Context, name string) (said string, err error)) *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{Use: use + "...", Short: about, Long: long, Args: cobra.MinimumNArgs(1), DisableFlagsInUseLine: true}
	c.addFlags(cmd.Flags())
	cmd.ValidArgsFunction = complete(&c.balancer, offered)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		return c.each(cmd, args, func(ctx context.Context, name string) error {
			said, err := do(c, ctx, name)
			if err == nil && !c.asJSON() {
				c.printf("%s %s\n", display.Clean(name), said)
			}
			return err
		})
	}
	return cli.GuardDryRun(cmd)
}

const pauseLong = `pause makes the balancer assign no more tasks of a function. It still accepts
them, and workers finish those that they have; a task in a worker's prefetch may
start after the pause. With a store, a pause survives a restart of the balancer.`

// paused is the JSON output of pause and resume.
type paused struct {
	Was bool `json:"was_paused"`
}

func newPause() *cobra.Command {
	return forNames("pause [flags] FUNCTION", "Assign no more tasks of a function", pauseLong, functionNames, func(c *caller, ctx context.Context, name string) (string, error) {
		was, err := c.admin.Pause(ctx, name)
		if err == nil && c.asJSON() {
			return "", c.json(paused{was})
		}
		if err == nil {
			c.noteUnshared(ctx)
			c.noteUnknown(ctx, name)
		}
		if was {
			return "was paused already", err
		}
		return "is paused", err
	})
}

func newResume() *cobra.Command {
	return forNames("resume [flags] FUNCTION", "Assign the tasks of a paused function again", "", functionNames, func(c *caller, ctx context.Context, name string) (string, error) {
		was, err := c.admin.Resume(ctx, name)
		if err == nil && c.asJSON() {
			return "", c.json(paused{was})
		}
		if err == nil {
			c.noteUnshared(ctx)
		}
		if err == nil && !was {
			c.noteUnknown(ctx, name)
		}
		if !was {
			return "was not paused", err
		}
		return "is resumed", err
	})
}

const drainLong = `drain lets a worker finish its tasks, and then disconnects it, at all balancers
that share the store. If one of them does not answer or is too old, drain names
it and exits with 1: the worker may go on working for that balancer.`

func newDrain() *cobra.Command {
	return forNames("drain [flags] WORKER", "Let a worker finish its tasks, and then disconnect it", drainLong, workerIDs, func(c *caller, ctx context.Context, id string) (string, error) {
		reached, err := c.drain(ctx, id)
		if err == nil && c.asJSON() {
			return "", c.json(struct{}{})
		}
		c.noteLinked(reached)
		return "disconnects when its tasks are finished", err
	})
}
