package commands

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"reparto/client/admin"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

const nodesLong = `nodes lists the balancers that share the store of this one: their addresses, the
time since each was last seen alive, the journals that it holds, and about how
many durable tasks are in them. The second number of a journal is its epoch,
which rises when another balancer adopts the journal.

The balancer that answers has a * after its name. A line without a name has
tasks whose balancer has ended; another one is about to adopt them.

With 'balancer --link' a second table lists the balancers that exchange tasks
with this one: how many tasks it has handed over to each (SENT), how many of
them came back because no worker was free after all (RETURNED), the same for
the tasks of the other balancer (TAKEN, REFUSED), how long a message and its
answer take, and how many tasks the workers there can take now, by function.`

func newNodes() *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{
		Use: "nodes [flags]", Short: "List the balancers that share a store or exchange tasks", Long: nodesLong, Args: cobra.NoArgs, DisableFlagsInUseLine: true,
	}
	c.addFlags(cmd.Flags())
	c.addWatchFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return c.withView(cmd, c.nodes) }
	return cmd
}

func (c *caller) nodes(ctx context.Context) error {
	nodes, broken, err := c.admin.NodesAndLink(ctx)
	if err != nil {
		return err
	}
	if c.asJSON() {
		for _, n := range nodes {
			if err := c.json(n); err != nil {
				return err
			}
		}
		return nil
	}
	switch shared := slices.ContainsFunc(nodes, func(n admin.Node) bool { return len(n.Journals) > 0 }); {
	case len(nodes) == 0:
		c.printf("This balancer works alone: it neither shares its store nor exchanges tasks.\n")
	case shared:
		err = c.holders(nodes)
	case len(nodes) == 1 && broken == "":
		c.printf("No other balancer exchanges tasks with this one yet.\n")
	}
	if broken != "" {
		c.printf("No tasks are exchanged at the moment: %s\n", display.Clean(broken))
	}
	linked := slices.DeleteFunc(nodes, func(n admin.Node) bool { return n.Link == nil })
	if err != nil || len(linked) == 0 {
		return err
	}
	return c.links(linked)
}

// holders prints the balancers that share a store.
func (c *caller) holders(nodes []admin.Node) error {
	var rows [][]string
	for _, n := range nodes {
		name, beat := display.Clean(n.Name), timespan.Rounded(n.LastBeat)
		switch {
		case n.Name == "":
			name, beat = "-", "-"
		case n.Self:
			name += "*"
		}
		var journals []string
		for _, j := range n.Journals {
			journals = append(journals, fmt.Sprintf("%d/%d", j.ID, j.Epoch))
		}
		rows = append(rows, []string{name, display.Clean(n.Address), beat, strings.Join(journals, ","), strconv.FormatInt(n.Tasks, 10), display.Clean(n.Version)})
	}
	return c.table([]display.Column{
		{Head: "BALANCER", Least: 15}, {Head: "ADDRESS", Least: 15}, {Head: "SEEN"}, {Head: "JOURNALS", Least: 8}, {Head: "TASKS"},
		{Head: "VERSION", Least: 8, Rank: 1},
	}, rows)
}

// links prints the balancers that exchange tasks with the one that answers.
func (c *caller) links(nodes []admin.Node) error {
	var rows [][]string
	for _, n := range nodes {
		l, state, trip := n.Link, "connected", "-"
		switch {
		case !l.Connected:
			state = "unreachable"
		case l.Draining:
			state = "stopping"
		}
		if l.RoundTrip > 0 {
			trip = timespan.Rounded(l.RoundTrip)
		}
		var free []string
		for _, f := range slices.Sorted(maps.Keys(l.Free)) {
			free = append(free, fmt.Sprintf("%s:%d", display.Clean(f), l.Free[f]))
		}
		count := func(n int64) string { return strconv.FormatInt(n, 10) }
		rows = append(rows, []string{display.Clean(n.Name), state, count(l.HandedOver), count(l.Returned), count(l.Taken), count(l.Refused), trip, strings.Join(free, " ")})
	}
	return c.table([]display.Column{
		{Head: "EXCHANGE", Least: 15}, {Head: "STATE"}, {Head: "SENT"}, {Head: "RETURNED", Rank: 1}, {Head: "TAKEN"}, {Head: "REFUSED", Rank: 1},
		{Head: "ROUND-TRIP"}, {Head: "FREE", Least: 20},
	}, rows)
}
