package commands

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"reparto/client"
	"reparto/client/schedules"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
	"reparto/internal/text/parse"
)

// taskFlags are the flags that describe a task, for submit, enqueue, run and schedule put.
type taskFlags struct {
	task            client.DurableTask
	runAt, expireAt string
	after           afterFlags
}

// addShared adds the flags that all kinds of tasks have.
func (f *taskFlags) addShared(s *pflag.FlagSet) {
	t := &f.task
	s.DurationVar(&t.AttemptTimeout, "attempt-timeout", 0, "how long one attempt may take (default the function's, or no limit of its own)")
	s.IntVar(&t.MaxAttempts, "max-attempts", 0, "how many attempts may fail and ask for another, 1 to 100 (default the function's, or the balancer's, 3)")
	s.IntVar(&t.Priority, "priority", 0, "1 (urgent) to 5 (idle) (default 3)")
	s.StringVar(&t.Key, "key", "", "the tenant, user or account that the work is for; keys take turns and may have limits")
	s.Var((*cli.Pairs)(&t.Metadata), "metadata", "sent to the worker with each task; may be repeated")
}

// addSubmitted adds the flags of a submitted task.
func (f *taskFlags) addSubmitted(s *pflag.FlagSet) {
	f.addID(s)
	f.addShared(s)
}

// addTemplate adds the flags of a schedule's task.
func (f *taskFlags) addTemplate(s *pflag.FlagSet) {
	t := &f.task
	f.addShared(s)
	s.DurationVar(&t.Backoff.Initial, "backoff", 0, "the wait after the first failed attempt (default the balancer's, 100ms)")
	s.Float64Var(&t.Backoff.Multiplier, "backoff-multiplier", 0, "how many times longer each further wait is (default 2)")
	s.DurationVar(&t.Backoff.Maximum, "backoff-max", 0, "the longest wait (default the balancer's, 10s)")
	s.Float64Var(&t.Backoff.Jitter, "backoff-jitter", 0, "the random part of each wait, 0 to 1")
	s.DurationVar(&t.TTL, "ttl", 0, "how long the task may take in all, from when it may run (default the balancer's, 168h)")
	s.DurationVar(&t.Retention, "retention", 0, "how long the outcome is kept (default the function's, or the balancer's: 24h, and 7d if the task fails)")
	s.DurationVar(&t.FailedRetention, "failed-retention", 0, "replaces --retention if the task fails or expires (default the longer of that and the balancer's --failed-retention)")
	s.BoolVar(&t.Manual, "manual", false, "give the task to no worker: it waits for \"client answer\" until it expires")
	cli.NoVariable(s, "manual")
	s.StringVar(&t.Unique, "unique", "", "drop the task while an unfinished one of its function and key has this `VALUE`")
	s.BoolVar(&t.UniqueUntilStart, "unique-until-start", false, "free the value of --unique when the task starts")
	cli.NoVariable(s, "unique")
	cli.NoVariable(s, "unique-until-start")
	s.StringVar(&t.OnFinish.Function, "on-finish", "", "enqueue a task for this `FUNCTION` with each outcome; its payload is the result")
	s.Var((*cli.Pairs)(&t.OnFinish.Metadata), "on-finish-metadata", "sent to the worker of --on-finish; may be repeated")
}

// addDurable adds the flags of a durable task.
func (f *taskFlags) addDurable(s *pflag.FlagSet) {
	f.addID(s)
	f.addTemplate(s)
	s.StringVar(&f.runAt, "run-at", "", "not before this `TIME`, such as 2027-01-31T18:00:00Z")
	s.DurationVar(&f.task.Delay, "delay", 0, "not before this time has passed")
	s.StringVar(&f.expireAt, "expire-at", "", "when the task has expired, instead of --ttl, as a `TIME`")
	f.after.add(s, &f.task.After)
}

func (f *taskFlags) addID(s *pflag.FlagSet) {
	s.StringVar(&f.task.ID, "id", "", "the task's id: the same id with the same content is the same task; with several tasks they are `ID`-1, ID-2, ...")
}

// refuseEmptyTaskFlags refuses the empty values with which a task would run early, late or twice.
func refuseEmptyTaskFlags(s *pflag.FlagSet) error {
	return cli.RefuseEmpty(s, "id", "unique", "run-at", "expire-at")
}

// submitted returns the task of addSubmitted.
func (f *taskFlags) submitted(function string) client.Task {
	t := &f.task
	return client.Task{
		Function: function, ID: t.ID, AttemptTimeout: t.AttemptTimeout, MaxAttempts: t.MaxAttempts, Priority: t.Priority, Key: t.Key, Metadata: t.Metadata,
	}
}

// template returns the task of addTemplate.
func (f *taskFlags) template(function string) schedules.Task {
	t := &f.task
	return schedules.Task{
		Function: function, AttemptTimeout: t.AttemptTimeout, MaxAttempts: t.MaxAttempts, Priority: t.Priority, Key: t.Key, Metadata: t.Metadata,
		Backoff: t.Backoff, TTL: t.TTL, Retention: t.Retention, FailedRetention: t.FailedRetention, OnFinish: t.OnFinish, Manual: t.Manual,
		Unique: t.Unique, UniqueUntilStart: t.UniqueUntilStart,
	}
}

// complete makes f.task the task of addDurable.
func (f *taskFlags) complete(function string) (err error) {
	f.task.Function = function
	if err := f.after.complete(&f.task.After); err != nil {
		return err
	}
	if f.task.RunAt, err = parseTime("--run-at", f.runAt); err != nil {
		return err
	}
	f.task.ExpireAt, err = parseTime("--expire-at", f.expireAt)
	return err
}

// withPayload adds an empty payload to the arguments of a task that waits for others, if it has none.
func (f *taskFlags) withPayload(args []string, flags *payloadFlags) []string {
	if f.after.given() && len(args) == 1 && len(flags.given) == 0 {
		return append(args, "")
	}
	return args
}

// noteDates shows the full time that a date stands for: the user may have meant local midnight.
func (f *taskFlags) noteDates(c *caller) {
	for _, flag := range [][2]string{{"--run-at", f.runAt}, {"--expire-at", f.expireAt}} {
		if t, err := time.Parse(time.DateOnly, strings.TrimSpace(flag[1])); err == nil {
			c.notef("%s is %s", flag[0], display.At(t))
		}
	}
}

func parseTime(flag, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	t, err := parse.Time(text)
	if err != nil {
		return t, fmt.Errorf("%s is %.64q; %w", flag, text, err)
	}
	return t, nil
}

// withoutVariables makes flags ignore the environment. Scripts set these variables for enqueue,
// and rely on other commands to ignore them.
func withoutVariables(s *pflag.FlagSet, flags ...string) {
	for _, name := range flags {
		cli.NoVariable(s, name)
	}
}
