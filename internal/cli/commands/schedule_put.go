package commands

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/client/schedules"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/host/smallfile"
	"reparto/internal/text/parse"
)

const schedulePutLong = `put creates a schedule, or replaces its whole definition: flags that are left
out return to their defaults, except that a paused schedule stays so. It
needs --function, and --cron or --every. The times of all of these add up.

With the same times and the same --runs, the schedule keeps its count of runs.
To renew the count, give --if-version.

A cron expression has five fields: minute, hour, day of month, month and day
of week. 'client schedule next' shows its times.`

const schedulePutExamples = `  client schedule put nightly --cron '30 2 * * *' --zone America/New_York \
    --function report --payload today
  client schedule put poll --every 5m --jitter 30s --function poll
  client schedule put payroll --every 2w --start 2027-01-08T09:00:00Z \
    --from-start --function payroll`

func newSchedulePut() *cobra.Command {
	var s schedules.Schedule
	var task taskFlags
	var function, payload string
	var runs, version int64
	overlap, catchUp := overlapChoice("skip"), &cli.Choice{Value: "last", Allowed: []string{"last", "none", "all"}}
	var f *pflag.FlagSet
	cmd := scheduleCommand("put", "Create a schedule, or replace it", func(ctx context.Context, c *caller, id string) (err error) {
		s.Task = task.template(function)
		s.ID, s.Overlap, s.CatchUp, s.Task.Payload = id, apiName[schedules.Overlap](overlap), apiName[schedules.CatchUp](catchUp), []byte(payload)
		if s.FromStart && (s.Start.IsZero() || s.Every == 0 || s.Offset != 0) {
			return cli.Usagef("--from-start needs --every and --start, and replaces --offset")
		}
		if f.Changed("runs") {
			s.RunsLeft = &runs
		}
		if name, isFile := strings.CutPrefix(payload, "@"); isFile {
			if s.Task.Payload, err = smallfile.ReadBytes(ctx, name); err != nil {
				return cli.Usagef("--payload: %w", err)
			}
		}
		stored, err := c.schedules().PutIf(ctx, s, version)
		if err != nil {
			return err
		}
		return c.printChanged(stored)
	})
	cmd.Long, cmd.Example, f = schedulePutLong, schedulePutExamples, cmd.Flags()
	f.StringArrayVar(&s.Cron, "cron", nil, "a cron `EXPRESSION`, such as '30 2 * * mon-fri' or @daily; may be repeated")
	addTimingFlags(f, &s)
	f.StringVar(&function, "function", "", "the function of the tasks")
	f.StringVar(&payload, "payload", "", "their payload, or @FILE")
	f.Var((*timeFlag)(&s.Start), "start", "no ticks before this time, such as 2027-01-31T18:00:00Z")
	f.BoolVar(&s.FromStart, "from-start", false, "count --every from --start, so that the first tick is at that time")
	f.Var((*timeFlag)(&s.End), "end", "no ticks after this time")
	f.DurationVar(&s.Jitter, "jitter", 0, "delay each run by less than this time")
	f.Var(overlap, "overlap", "the `POLICY` if an earlier run has no outcome: skip, queue-one, cancel-running or allow")
	f.Var(catchUp, "catch-up", "which ticks run after an outage")
	f.DurationVar(&s.CatchUpWindow, "catch-up-window", 0, "older ticks are never caught up (default 24h)")
	f.IntVar(&s.PauseAfterFailures, "pause-after-failures", 0, "pause when this many tasks in a row have failed or expired (default never)")
	f.Int64Var(&runs, "runs", 0, "end when this many ticks have enqueued a task (default no limit)")
	f.BoolVar(&s.Paused, "paused", false, "no ticks until it is resumed")
	f.BoolVar(&s.Resume, "resume", false, "also end a pause, unless --paused is given")
	f.StringVar(&s.Note, "note", "", "a text for people")
	f.Int64Var(&version, "if-version", 0, "fail unless the schedule has this version; -1: unless it is new")
	task.addTemplate(f)
	return cli.GuardDryRun(cmd)
}

func addTimingFlags(f *pflag.FlagSet, s *schedules.Schedule) {
	f.StringVar(&s.Zone, "zone", "", "the time zone of cron expressions, such as America/New_York (default UTC)")
	f.DurationVar(&s.Every, "every", 0, "a tick at each multiple of this time since 1970, in UTC")
	f.DurationVar(&s.Offset, "offset", 0, "with --every: shift the ticks by this time")
}

// timeFlag is a pflag.Value for a time, or a date in UTC.
type timeFlag time.Time

func (*timeFlag) Type() string { return "TIME" }

func (t *timeFlag) String() string {
	if time.Time(*t).IsZero() {
		return ""
	}
	return display.Moment(time.Time(*t))
}

func (t *timeFlag) Set(text string) error {
	parsed, err := parse.Time(text)
	if err == nil && parsed.Unix() < 0 {
		err = errors.New("give a time since 1970, such as 2027-01-31T18:00:00Z")
	}
	if err == nil {
		*t = timeFlag(parsed)
	}
	return err
}
