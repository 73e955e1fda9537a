package commands

import (
	"strings"
	"time"
	_ "time/tzdata"

	"github.com/spf13/cobra"

	"reparto/client/schedules"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/core/schedule"
)

const scheduleNextLong = `next prints the next times of cron expressions, in their zone and in UTC. It
marks the days on which the clocks change for daylight saving (DST). It needs
no balancer.

A time of day that the clocks skip occurs at the end of the gap, and one that
they repeat occurs once. If the minute or the hour begins with *, the
expression matches whenever the clocks show a matching time.`

const maxNext = 1000

func newScheduleNext() *cobra.Command {
	c := &caller{}
	var s schedules.Schedule
	var from time.Time
	cmd := &cobra.Command{
		Use: "next EXPRESSION... [flags]", Short: "Show the next times of a cron expression", Long: scheduleNextLong, DisableFlagsInUseLine: true,
		Example: `  client schedule next '30 2 * * *' --zone America/New_York --from 2027-03-12`,
	}
	f := cmd.Flags()
	c.addFlags(f) // accepted like those of the other commands
	addTimingFlags(f, &s)
	n := f.IntP("count", "n", 5, "how many times, up to 1000")
	f.Var((*timeFlag)(&from), "from", "begin after this time, such as 2027-03-12T18:00:00Z or 2027-03-12 (default now)")
	cli.PreferVariable(f, "from", "REPARTO_SCHEDULE_FROM")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var ticks *schedule.Ticks
		timing, err := schedule.Timing{Cron: args, Every: s.Every, Offset: s.Offset, Zone: s.Zone}.Normal(time.LoadLocation)
		if err == nil {
			ticks, err = timing.Ticks(time.LoadLocation)
		}
		switch {
		case err != nil && len(args) >= 5 && !strings.ContainsAny(args[0], " @"):
			return cli.Usagef("got %d arguments; put the expression in quotes, such as '30 2 * * *'", len(args))
		case err != nil:
			return cli.Exit(cli.Usage, err)
		case *n < 1 || *n > maxNext:
			return cli.Usagef("--count is %d; give 1 to %d", *n, maxNext)
		case from.IsZero():
			from = time.Now()
		}
		if c.out = (&watched{w: cmd.OutOrStdout()}); c.asJSON() {
			err = c.json(map[string][]time.Time{"times": ticks.After(from, *n)})
		} else {
			err = c.printTicks(ticks.After(from, *n), ticks.Zone())
		}
		if cli.IsClosedOutput(err) {
			return nil
		}
		return err
	}
	return cmd
}

const localLayout = "Mon 2006-01-02 15:04:05 MST"

func (c *caller) printTicks(ticks []time.Time, zone *time.Location) error {
	var rows [][]string
	for _, t := range ticks {
		rows = append(rows, []string{t.In(zone).Format(localLayout), display.Moment(t), clockChange(t.In(zone))})
	}
	return c.table([]display.Column{{Head: "NEXT (" + zone.String() + ")"}, {Head: "UTC"}, {Least: 4}}, rows)
}

// clockChange describes how the clocks of t's zone change on its day; empty if they don't.
func clockChange(t time.Time) string {
	start, end := t.ZoneBounds()
	for _, change := range []time.Time{start, end} {
		_, before := change.Add(-time.Second).Zone()
		_, after := change.Zone()
		if before != after && change.Format(time.DateOnly) == t.Format(time.DateOnly) {
			return "DST: " + change.In(time.FixedZone("", before)).Format("15:04") + " becomes " + change.Format("15:04")
		}
	}
	return ""
}
