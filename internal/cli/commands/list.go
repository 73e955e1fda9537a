package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

const listLong = `list shows enqueued tasks, the newest first: by when they finished if --state
is a final one, and else by when they were enqueued. With --output json they
are in the order of their ids, from the highest.

A search that stops after --search-time says how to continue it, and has the
exit code 1: further tasks may match.

ENQUEUED and FINISHED show how long ago that was. FAILED shows how many attempts
have failed, and at most how many may: 1/3. If the terminal is too narrow for
all columns, some are left out; --wide shows them. For a task that is being
retried, MESSAGE has the error of its last attempt.`

func newList() *cobra.Command {
	c := &caller{}
	var f filterFlags
	var how searchFlags
	cmd := &cobra.Command{
		Use: "list [flags]", Short: "List enqueued tasks", Long: listLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true,
		Example: "  client list --state failed\n  client list --function sum --limit 0 --output json\n  client list --reason WORKER_LOST --newer-than 1h\n  client list --state running --watch",
	}
	c.addFlags(cmd.Flags())
	f.addTo(cmd, &c.balancer, client.Scheduled, client.Queued, client.Running, client.Succeeded, client.Failed, client.Cancelled, client.Expired)
	how.addTo(cmd.Flags())
	c.addWatchFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if how.limit < 0 {
			return cli.Usagef("--limit is %d; give 0 or more", how.limit)
		}
		if how.time < 0 {
			return cli.Usagef("--search-time is %v; give 0 or more", how.time)
		}
		if width, _ := cli.TerminalSize(cmd.OutOrStdout()); width > 0 && how.limit > 0 && !cmd.Flags().Changed("search-time") {
			how.time = cmp.Or(how.time, terminalSearchTime)
		}
		noteVariables(cmd)
		if err := f.check(cmd.Flags()); err != nil {
			return err
		}
		return c.withView(cmd, func(ctx context.Context) error { return c.list(ctx, c.newSearch(how, f.filter(time.Now()))) })
	}
	return cmd
}

// list prints the tasks of a search, and says why it has stopped before the end.
func (c *caller) list(ctx context.Context, s *search) error {
	var rows [][]string
	var retried retriedRows
	err := s.run(ctx, c, func(t client.TaskInfo) error {
		if c.asJSON() {
			return c.json(t)
		}
		row := c.taskRow(t)
		rows = append(rows, row)
		retried.add(&t, &row[len(row)-1])
		return nil
	})
	retried.fill(ctx, c)
	if !c.asJSON() && (err == nil || len(rows) > 0) {
		err = cmp.Or(err, c.table(withoutEmptyColumns(taskColumns(s.filter), rows, "KEY", "CHILD")))
	}
	switch {
	case s.token == "" || c.out.failed() != nil:
	case s.more:
		c.notef("there are more tasks: the list stops at %d; --limit 0 lists all", s.limit)
	case status.Code(err) == codes.InvalidArgument:
	default:
		c.notef("the search has stopped before its end, so further tasks may match; to continue, add %s", s.rest())
		if err == nil && !c.watch && (s.limit == 0 || s.found < s.limit) {
			return cli.Exit(cli.Failed, nil)
		}
	}
	return err
}

// withoutEmptyColumns removes the columns with these heads if no row has a value there.
func withoutEmptyColumns(columns []display.Column, rows [][]string, heads ...string) ([]display.Column, [][]string) {
	for _, head := range heads {
		n := slices.IndexFunc(columns, func(c display.Column) bool { return c.Head == head })
		if slices.ContainsFunc(rows, func(row []string) bool { return row[n] != "" }) {
			continue
		}
		for i := range rows {
			rows[i] = slices.Delete(rows[i], n, n+1)
		}
		columns = slices.Delete(columns, n, n+1)
	}
	return columns, rows
}

// taskColumns returns the columns of list. A whole id has 36 characters if the balancer
// made it.
func taskColumns(filter client.Filter) []display.Column {
	columns := []display.Column{
		{Head: "ID", Least: 36}, {Head: "FUNCTION", Least: 8}, {Head: "STATE"}, {Head: "PRIORITY", Rank: 5}, {Head: "FAILED", Rank: 4},
		{Head: "LOST", Rank: 6}, {Head: "ENQUEUED", Rank: 2}, {Head: "FINISHED", Rank: 3}, {Head: "KEY", Least: 8, Rank: 4},
		{Head: "CHILD", Least: 8, Rank: 2}, {Head: "MESSAGE", Least: 11, Rank: 1},
	}
	if filter.State == client.Failed {
		columns[len(columns)-1].Least = 24
	}
	if filter.State != "" { // then all have the same
		state := slices.IndexFunc(columns, func(c display.Column) bool { return c.Head == "STATE" })
		columns[state].Rank = 7
	}
	return columns
}

func (c *caller) taskRow(t client.TaskInfo) []string {
	message := ""
	if t.Err != nil {
		message = c.short(t.Err.Error(), 60)
	} else if t.Progress != nil && t.State == client.Running {
		message = c.short(progressText(t.Progress), 60)
	}
	return []string{
		display.Clean(t.ID), display.Clean(t.Function), taskState(&t), strconv.Itoa(t.Priority),
		fmt.Sprintf("%d/%d", t.FailedAttempts, t.MaxAttempts), strconv.Itoa(t.LostAttempts), display.Age(t.Enqueued), display.Age(t.Finished), display.Clean(t.Key), display.Clean(t.ChildName), message,
	}
}
