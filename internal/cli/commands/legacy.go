package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"reparto/client/admin"
	"reparto/internal/border/textport/report"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

const legacyLong = `legacy lists the addresses that still speak the old text protocol through any
adapter: the port, the open connections, the number of tasks submitted
(clients) or answered (workers), and the time since they were first and last
seen. Connected addresses come first, and the busiest of them at the top.

--gone says how long an address stays in the list without a connection; the
last lines count the others. The balancer knows what adapters have reported
since it started. It forgets an address after --text-peers-for.`

func newLegacy() *cobra.Command {
	c := &caller{}
	var gone time.Duration
	var asJSON bool
	cmd := &cobra.Command{
		Use: "legacy [flags]", Short: "List the addresses that still speak the text protocol", Long: legacyLong, Args: cobra.NoArgs,
		Example: "  client legacy\n  client legacy --gone 7d --json", DisableFlagsInUseLine: true,
	}
	c.addFlags(cmd.Flags())
	cmd.Flags().BoolVar(&asJSON, "json", false, "the same as --output json")
	c.addWatchFlags(cmd.Flags())
	c.addClusterFlag(cmd.Flags(), "list the addresses at all balancers that share the store")
	cmd.Flags().DurationVar(&gone, "gone", time.Hour, "also show addresses without a connection that were seen within this time")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if gone < 0 {
			return cli.Usagef("--gone is %v; give 0 or more", gone)
		}
		if asJSON {
			c.output.Value = "json"
		}
		return c.withView(cmd, func(ctx context.Context) error { return c.legacy(ctx, gone) })
	}
	return cmd
}

func (c *caller) legacy(ctx context.Context, gone time.Duration) error {
	var all []report.Peer
	var covered report.Covered
	for p, err := range report.ListIn(ctx, c.client, c.cluster, &covered) {
		if err != nil {
			return err
		}
		all = append(all, p)
	}
	defer c.noteScope(admin.CoverageOf(covered...))
	shown := slices.Clone(all)
	shown = slices.DeleteFunc(shown, func(p report.Peer) bool {
		return p.Connections == 0 && p.LastSeen > gone
	})
	slices.SortStableFunc(shown, leftFirst)
	if c.asJSON() {
		for _, p := range shown {
			if err := c.json(p); err != nil {
				return err
			}
		}
		return nil
	}
	info, err := c.admin.Server(ctx)
	if err != nil {
		return err
	}
	if len(shown) > 0 {
		if err := c.table(textColumns, textRows(shown)); err != nil {
			return err
		}
		c.printf("\n")
	}
	c.printf("%s", legacySummary(shown, all, gone))
	c.printf("Programs last seen before the balancer started, %s ago, may be missing.\n", timespan.Rounded(info.Uptime))
	return nil
}

// leftFirst orders peers by the urgency of moving them: connected ones first, then those
// with the most tasks, then those seen last. Otherwise the order of the listing remains.
func leftFirst(p, q report.Peer) int {
	return cmp.Or(
		cmp.Compare(min(q.Connections, 1), min(p.Connections, 1)),
		cmp.Compare(q.Tasks, p.Tasks),
		cmp.Compare(p.LastSeen.Round(time.Second), q.LastSeen.Round(time.Second)),
	)
}

var textColumns = []display.Column{
	{Head: "ADDRESS", Least: 15}, {Head: "KIND"}, {Head: "PORT", Least: 14}, {Head: "OPEN"}, {Head: "TASKS"}, {Head: "SINCE", Rank: 2}, {Head: "SEEN"},
	{Head: "ADAPTER", Least: 10, Rank: 1},
}

func textRows(peers []report.Peer) (rows [][]string) {
	for _, p := range peers {
		rows = append(rows, []string{
			display.Clean(p.Address), strings.ToLower(string(p.Kind)), display.Clean(p.Port), strconv.Itoa(p.Connections),
			strconv.FormatInt(p.Tasks, 10), timespan.Rounded(p.FirstSeen), timespan.Rounded(p.LastSeen), display.Clean(p.Adapter),
		})
	}
	return rows
}

// legacySummary returns how many peers remain to be moved, and how many the table leaves
// out.
func legacySummary(shown, all []report.Peer, gone time.Duration) string {
	var b strings.Builder
	open := 0
	for _, p := range all {
		open += min(p.Connections, 1)
	}
	if open == 0 {
		b.WriteString("No address has an open connection to a text port.\n")
	} else {
		fmt.Fprintf(&b, "%s open connections to text ports.\n", display.Count(open, "address has", "addresses have"))
	}
	if hidden := len(all) - len(shown); hidden > 0 {
		oldest := time.Duration(0)
		for _, p := range all {
			oldest = max(oldest, p.LastSeen)
		}
		fmt.Fprintf(&b, "%s last seen more than %s ago; --gone %s shows all.\n",
			display.Count(hidden, "more was", "more were"), timespan.Rounded(gone), timespan.Exact(oldest.Truncate(time.Hour)+time.Hour))
	}
	return b.String()
}
