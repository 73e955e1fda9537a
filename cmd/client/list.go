package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/cli"
)

const listLong = `list shows enqueued tasks by id, from the last to the first. Ids that the
balancer assigns rise with time, so the newest task comes first.

ENQUEUED and FINISHED show how long ago that was. FAILED shows how many attempts
have failed, and at most how many may: 1/3. If the terminal is too narrow for
all columns, some are left out; --wide shows them.`

func newList() *cobra.Command {
	c := &caller{}
	var f filterFlags
	var limit int
	cmd := &cobra.Command{
		Use: "list [flags]", Short: "List enqueued tasks", Long: listLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true,
		Example: "  client list --state failed\n  client list --function sum --limit 0 --output json\n  client list --reason WORKER_LOST --newer-than 1h\n  client list --state running --watch",
	}
	c.addFlags(cmd.Flags())
	f.addTo(cmd, &c.balancer, client.Scheduled, client.Queued, client.Running, client.Succeeded, client.Failed, client.Cancelled, client.Expired)
	cmd.Flags().IntVar(&limit, "limit", 100, "how many at most; 0: all")
	c.addWatchFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if limit < 0 {
			return cli.Usagef("--limit is %d; give 0 or more", limit)
		}
		noteVariables(cmd)
		return c.withView(cmd, func(ctx context.Context) error { return c.list(ctx, f.filter(), limit) })
	}
	return cmd
}

// list prints at most limit tasks; 0 means all.
func (c *caller) list(ctx context.Context, filter client.Filter, limit int) error {
	var rows [][]string
	listed, more := 0, false
	for t, err := range c.client.List(ctx, filter) {
		if err != nil {
			return err
		}
		if more = limit > 0 && listed == limit; more {
			break
		}
		listed++
		if !c.asJSON() {
			rows = append(rows, c.taskRow(t))
		} else if err := c.json(t); err != nil {
			return err
		}
	}
	if !c.asJSON() {
		if err := c.table(taskColumns(filter), rows); err != nil {
			return err
		}
	}
	if more {
		c.notef("there are more tasks: the list stops at %d; --limit 0 lists all", limit)
	}
	return nil
}

// taskColumns returns the columns of list. A whole id has 36 characters if the balancer
// made it.
func taskColumns(filter client.Filter) []column {
	columns := []column{
		{head: "ID", least: 36}, {head: "FUNCTION", least: 8}, {head: "STATE"}, {head: "PRIORITY", rank: 5}, {head: "FAILED", rank: 4},
		{head: "LOST", rank: 6}, {head: "ENQUEUED", rank: 2}, {head: "FINISHED", rank: 3}, {head: "MESSAGE", least: 11, rank: 1},
	}
	if filter.State == client.Failed {
		columns[len(columns)-1].least = 24
	}
	if filter.State != "" { // then all have the same
		state := slices.IndexFunc(columns, func(c column) bool { return c.head == "STATE" })
		columns[state].rank = 7
	}
	return columns
}

func (c *caller) taskRow(t client.TaskInfo) []string {
	message := ""
	if t.Err != nil {
		message = c.short(t.Err.Error(), 60)
	}
	return []string{
		clean(t.ID), clean(t.Function), stateOf(t.State, t.Waiting), strconv.Itoa(t.Priority),
		fmt.Sprintf("%d/%d", t.FailedAttempts, t.MaxAttempts), strconv.Itoa(t.LostAttempts), age(t.Enqueued), age(t.Finished), message,
	}
}
