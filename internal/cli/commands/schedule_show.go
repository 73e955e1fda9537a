package commands

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"reparto/client/schedules"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

func newScheduleList() *cobra.Command {
	c := &caller{}
	cmd := &cobra.Command{Use: "list [flags]", Short: "List the schedules", Args: cobra.NoArgs, DisableFlagsInUseLine: true}
	c.addFlags(cmd.Flags())
	c.addWatchFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return c.withView(cmd, c.listSchedules) }
	return cmd
}

func (c *caller) listSchedules(ctx context.Context) error {
	var rows [][]string
	for s, err := range c.schedules().List(ctx) {
		if err == nil && c.asJSON() {
			err = c.json(s)
		}
		if err != nil {
			return err
		}
		next, last := "-", "-"
		if len(s.Next) > 0 {
			next = display.Moment(s.Next[0])
		}
		if len(s.Runs) > 0 {
			last = runResult(s.Runs[0])
		}
		rows = append(rows, []string{display.Clean(s.ID), display.Clean(s.Task.Function), scheduleTimes(s), scheduleState(s), next, last})
	}
	if c.asJSON() {
		return nil
	}
	return c.table([]display.Column{
		{Head: "SCHEDULE", Least: 16}, {Head: "FUNCTION", Least: 10, Rank: 2}, {Head: "WHEN", Least: 12, Rank: 1}, {Head: "STATE"}, {Head: "NEXT"}, {Head: "LAST", Least: 15},
	}, rows)
}

func newScheduleGet() *cobra.Command {
	return scheduleCommand("get", "Show a schedule with its next and last runs", func(ctx context.Context, c *caller, id string) error {
		s, err := c.schedules().Get(ctx, id)
		if err != nil {
			return err
		}
		if c.asJSON() {
			return c.json(s)
		}
		c.fields(scheduleFields(s))
		if len(s.Next) > 0 {
			c.printf("\n")
			err = c.printTicks(s.Next, zoneOf(s))
		}
		if err != nil || len(s.Runs) == 0 {
			return err
		}
		var rows [][]string
		for _, r := range s.Runs {
			rows = append(rows, []string{display.Moment(r.Time), r.Cause, runResult(r), cmp.Or(display.Clean(r.TaskID), "-")})
		}
		c.printf("\n")
		return c.table([]display.Column{{Head: "LAST RUNS"}, {Head: "CAUSE", Rank: 1}, {Head: "RESULT", Least: 20}, {Head: "TASK", Least: 30}}, rows)
	})
}

func scheduleFields(s schedules.Info) (all [][2]string) {
	add := func(shown bool, name string, value any) {
		if shown {
			all = append(all, [2]string{name, display.Clean(fmt.Sprint(value))})
		}
	}
	add(true, "schedule", s.ID)
	add(true, "state", scheduleState(s))
	add(s.Problem != "", "problem", s.Problem)
	add(s.Note != "", "note", s.Note)
	add(true, "when", scheduleTimes(s))
	add(!s.Start.IsZero(), "start", display.At(s.Start))
	add(!s.End.IsZero(), "end", display.At(s.End))
	add(s.Jitter > 0, "jitter", timespan.Exact(s.Jitter))
	add(true, "function", s.Task.Function)
	add(len(s.Task.Payload) > 0, "payload", fmt.Sprintf("%.200q (%s)", s.Task.Payload, display.Size(int64(len(s.Task.Payload)))))
	add(s.ContentWithheld, "payload", "withheld")
	add(s.Task.Key != "", "key", s.Task.Key)
	for _, name := range slices.Sorted(maps.Keys(s.Task.Metadata)) {
		add(true, "metadata", fmt.Sprintf("%s=%.100s", name, s.Task.Metadata[name]))
	}
	add(s.Task.Priority > 0, "priority", s.Task.Priority)
	add(s.Task.MaxAttempts > 0, "max attempts", s.Task.MaxAttempts)
	add(s.Task.AttemptTimeout > 0, "attempt timeout", timespan.Exact(s.Task.AttemptTimeout))
	add(s.Task.TTL > 0, "ttl", timespan.Exact(s.Task.TTL))
	add(s.Task.Retention > 0, "retention", timespan.Exact(s.Task.Retention))
	add(s.Task.Manual, "manual", "yes")
	add(s.Task.Unique != "", "unique", s.Task.Unique)
	add(s.Task.UniqueUntilStart, "unique until", "start")
	add(s.Task.FailedRetention > 0, "failed retention", timespan.Exact(s.Task.FailedRetention))
	add(s.Task.OnFinish.Function != "", "on finish", s.Task.OnFinish.Function)
	add(true, "overlap", flagName(s.Overlap))
	add(true, "catch-up", flagName(s.CatchUp)+", within "+timespan.Exact(s.CatchUpWindow))
	add(s.PauseAfterFailures > 0, "failures", fmt.Sprintf("%d in a row; pauses at %d", s.Failures, s.PauseAfterFailures))
	if s.RunsLeft != nil {
		add(true, "runs left", *s.RunsLeft)
	}
	add(s.Waiting > 0, "waiting", display.Count(s.Waiting, "run", "runs"))
	add(s.Owner != "", "owner", s.Owner)
	add(s.FromFile, "source", "the balancer's file (read-only)")
	add(true, "version", s.Version)
	return all
}

// printChanged prints a schedule after a change.
func (c *caller) printChanged(s schedules.Info) error {
	if c.asJSON() {
		return c.json(s)
	}
	state := scheduleState(s)
	if len(s.Next) > 0 {
		state = "next run on " + s.Next[0].In(zoneOf(s)).Format(localLayout)
	}
	c.printf("%s: %s\n", display.Clean(s.ID), state)
	return nil
}

// zoneOf returns the zone of a schedule, or UTC if only the balancer knows it.
func zoneOf(s schedules.Info) *time.Location {
	if zone, err := time.LoadLocation(s.Zone); err == nil {
		return zone
	}
	return time.UTC
}

func scheduleTimes(s schedules.Info) string {
	all := slices.Clone(s.Cron)
	if len(all) > 0 {
		all[len(all)-1] += " (" + cmp.Or(s.Zone, "UTC") + ")"
	}
	if every := "every " + timespan.Exact(s.Every); s.Offset > 0 {
		all = append(all, every+" + "+timespan.Exact(s.Offset))
	} else if s.Every > 0 {
		all = append(all, every)
	}
	return display.Clean(strings.Join(all, "; "))
}

func scheduleState(s schedules.Info) string {
	switch {
	case s.Problem != "":
		return "blocked"
	case s.PausedByFailures:
		return "paused by failures"
	case s.Paused:
		return "paused"
	case len(s.Next) == 0:
		return "ended"
	}
	return "active"
}

func runResult(r schedules.Run) string {
	text := cmp.Or(string(r.State), string(r.Status))
	if r.Skipped > 1 {
		text += fmt.Sprintf(" (%d runs)", r.Skipped)
	}
	if r.Message != "" {
		text += ": " + r.Message
	}
	return display.Clean(text)
}
