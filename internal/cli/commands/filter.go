package commands

import (
	"cmp"
	"context"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// filterFlags select tasks.
type filterFlags struct {
	state                                        cli.Choice
	function, key, owner, worker, reason, prefix string
	after, parent                                string
	errorType, errorMessage                      string
	newer, older                                 time.Duration
	changedBefore, countedAt                     timeFlag
	waiting, noParent, manual                    bool
	metadata                                     cli.Pairs
}

// filterNames are the names of the flags.
var filterNames = []string{
	"state", "function", "key", "owner", "worker", "reason", "error-type", "error-message", "id-prefix",
	"newer-than", "older-than", "changed-before", "waiting", "after", "parent", "no-parent", "manual", "metadata",
}

// addTo adds the flags to a command, with state limited to some states.
func (f *filterFlags) addTo(cmd *cobra.Command, balancer *cli.Peer, states ...client.State) {
	f.state.Allowed = []string{""}
	for _, s := range states {
		f.state.Allowed = append(f.state.Allowed, strings.ToLower(string(s)))
	}
	s := cmd.Flags()
	s.Var(&f.state, "state", "only tasks in this state")
	s.StringVar(&f.function, "function", "", "only tasks of this function")
	s.StringVar(&f.key, "key", "", "only tasks with this key")
	s.StringVar(&f.owner, "owner", "", "only tasks that this principal enqueued")
	s.StringVar(&f.worker, "worker", "", "only tasks whose last attempt was at this worker")
	s.StringVar(&f.reason, "reason", "", "only tasks that ended for this reason, such as WORKER_LOST")
	s.StringVar(&f.errorType, "error-type", "", "only tasks that ended with an error of this type, such as KeyError; - for those without one")
	s.StringVar(&f.errorMessage, "error-message", "", "only tasks that ended with an error that contains this text")
	s.StringVar(&f.prefix, "id-prefix", "", "only tasks whose id begins like this")
	s.DurationVar(&f.newer, "newer-than", 0, "only tasks that were enqueued within this time")
	s.DurationVar(&f.older, "older-than", 0, "only tasks that were enqueued before this time")
	s.Var(&f.changedBefore, "changed-before", "only tasks that have been in their state since before this time")
	s.BoolVar(&f.waiting, "waiting", false, "only tasks that wait for other tasks or for an answer")
	s.StringVar(&f.after, "after", "", "only the dependents of the task with this id")
	s.StringVar(&f.parent, "parent", "", "only the children of the task with this id")
	s.BoolVar(&f.noParent, "no-parent", false, "only tasks that are not children")
	s.BoolVar(&f.manual, "manual", false, "only manual tasks")
	withoutVariables(s, "waiting", "after", "parent", "no-parent", "manual")
	s.Var(&f.metadata, "metadata", "only tasks with this metadata; may be given several times")
	cli.ReadEmptyVariable(s, "owner")
	cli.NoVariable(s, "metadata")                                                     // REPARTO_METADATA is for new tasks
	cli.NoVariable(s, "key")                                                          // and so is REPARTO_KEY
	_ = cmd.RegisterFlagCompletionFunc("function", complete(balancer, functionNames)) // the flags exist
	_ = cmd.RegisterFlagCompletionFunc("worker", complete(balancer, workerIDs))
}

// filter returns the filter of the flags. Ages count back from now.
func (f *filterFlags) filter(now time.Time) client.Filter {
	to := client.Filter{
		State: client.State(strings.ToUpper(f.state.Value)), Function: f.function, WorkerID: f.worker, Reason: f.reason,
		Key: unlessEmpty(f.key), Owner: unlessEmpty(f.owner), IDPrefix: unlessEmpty(f.prefix),
		ParentID: unlessEmpty(f.parent), Waiting: f.waiting, ErrorType: f.errorType, After: f.after,
		NoParent: f.noParent, Manual: f.manual, ErrorMessage: f.errorMessage,
		ChangedBefore: time.Time(f.changedBefore), CountedAt: time.Time(f.countedAt),
	}
	if len(f.metadata) > 0 {
		to.Metadata = f.metadata
	}
	if f.newer > 0 {
		to.From = now.Add(-f.newer)
	}
	if f.older > 0 {
		to.Before = now.Add(-f.older)
	}
	return to
}

func unlessEmpty(text string) *string {
	if text == "" {
		return nil
	}
	return &text
}

// check refuses the values that would select all tasks, although they seem to leave some out.
func (f *filterFlags) check(flags *pflag.FlagSet) error {
	if flags.Changed("waiting") && !f.waiting {
		return cli.Usagef("--waiting=false can't leave out waiting tasks: select others by --state")
	}
	for _, name := range []string{"no-parent", "manual"} {
		if flags.Changed(name) && flags.Lookup(name).Value.String() == "false" {
			return cli.Usagef("--%s=false can't leave out any tasks: remove it", name)
		}
	}
	if err := refuseEmptyConditions(flags, "key", "owner"); err != nil {
		return err
	}
	if flags.Changed("after") && f.after == "" {
		return cli.Usagef("--after is empty: give the id of a task, or remove it")
	}
	if flags.Changed("parent") && f.parent == "" {
		return cli.Usagef("--parent is empty: give the id of a task, or use --no-parent")
	}
	return nil
}

// checkForChange refuses the values that filter would drop, such as that of a shell variable that is not set.
func (f *filterFlags) checkForChange(flags *pflag.FlagSet) error {
	if flags.Changed("counted-at") && time.Time(f.countedAt).IsZero() {
		return cli.Usagef("--counted-at is empty: give the time that the dry run has printed, or remove it")
	}
	if err := refuseEmptyConditions(flags, filterNames...); err != nil {
		return err
	}
	const anyAge = "%s is %s, and would select tasks of any age: give more than 0"
	if flags.Changed("newer-than") && f.newer <= 0 {
		return cli.Usagef(anyAge, sourceOf(flags, "newer-than"), flags.Lookup("newer-than").Value)
	}
	if f.older < 0 {
		return cli.Usagef(anyAge, sourceOf(flags, "older-than"), flags.Lookup("older-than").Value)
	}
	return nil
}

func refuseEmptyConditions(flags *pflag.FlagSet, names ...string) error {
	for _, name := range names {
		if flags.Changed(name) && flags.Lookup(name).Value.String() == "" {
			return cli.Usagef("%s is empty, and would select all tasks: give a value, or remove it", sourceOf(flags, name))
		}
	}
	return nil
}

// sourceOf returns the variable that has set a flag, or else the flag with its dashes.
func sourceOf(flags *pflag.FlagSet, name string) string {
	return cmp.Or(cli.SetByVariable(flags, name), "--"+name)
}

// given returns the first flag of the filter that is set; "" if none is.
func (f *filterFlags) given(flags *pflag.FlagSet) string {
	for _, name := range filterNames {
		if flags.Changed(name) {
			return name
		}
	}
	return ""
}

// noteVariables names the variables that have set a filter: they may have been exported for
// another command.
func noteVariables(cmd *cobra.Command) {
	for _, flag := range filterNames {
		if name := cli.SetByVariable(cmd.Flags(), flag); name != "" && os.Getenv(name) != "" {
			cmd.PrintErrf("only tasks that match %s=%s, which is set in the environment\n", name, display.Clean(os.Getenv(name)))
		}
	}
}

// withAll adds --all to a command about tasks: then it changes all tasks that a filter
// selects, in place of those with the given IDs.
func withAll(cmd *cobra.Command, c *caller, done string, change func(*client.Client, context.Context, client.Filter, client.BulkOptions) (client.BulkResult, error), states ...client.State) *cobra.Command {
	var f filterFlags
	var o client.BulkOptions
	all := cmd.Flags().Bool("all", false, "all tasks that match the flags below, in place of IDs")
	cmd.Flags().BoolVar(&o.DryRun, "dry-run", false, "with --all: only count the tasks")
	cmd.Flags().Var(&f.countedAt, "counted-at", "with --all: only the tasks that a dry run at this time has counted")
	withoutVariables(cmd.Flags(), "counted-at")
	cli.OneValue(cmd.Flags(), "counted-at")
	f.addTo(cmd, &c.balancer, states...)
	cli.NoVariable(cmd.Flags(), "all") // it would turn a command about one task into one about all
	for _, name := range filterNames {
		cli.VariableNeeds(cmd.Flags(), name, "all")
	}
	cli.ReadEmptyVariable(cmd.Flags(), filterNames...)
	cli.OneValue(cmd.Flags(), filterNames...)
	cli.OneValue(cmd.Flags(), "dry-run")
	some := cmd.RunE
	dryRunNeedsAll := cmd.Name() != "retry"
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := f.check(cmd.Flags()); err != nil {
			return err
		}
		switch given := f.given(cmd.Flags()); {
		case !*all && given != "":
			return cli.Usagef("--%s needs --all", given)
		case !*all && cmd.Flags().Changed("counted-at"):
			return cli.Usagef("--counted-at needs --all")
		case !*all && o.DryRun && dryRunNeedsAll:
			return cli.Usagef("--dry-run needs --all")
		case !*all:
			return cobra.MinimumNArgs(1)(cmd, args)
		case given == "":
			return cli.Usagef("--all needs a filter, such as --function or --reason")
		}
		return cobra.NoArgs(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !*all && o.DryRun && dryRunNeedsAll { // variables are applied after Args
			return cli.Usagef("REPARTO_DRY_RUN is set, and a dry run needs --all")
		}
		if !*all {
			return some(cmd, args)
		}
		if err := f.checkForChange(cmd.Flags()); err != nil {
			return err
		}
		noteVariables(cmd)
		if os.Getenv("REPARTO_KEY") != "" && f.key == "" {
			cmd.PrintErrln("REPARTO_KEY is for new tasks and selects none; --key does")
		}
		if os.Getenv("REPARTO_METADATA") != "" && len(f.metadata) == 0 {
			cmd.PrintErrln("REPARTO_METADATA is for new tasks and selects none; --metadata does")
		}
		return c.with(cmd, func(ctx context.Context) error {
			counted, err := c.timeOfCount(ctx, &f, o)
			if err != nil {
				return err
			}
			now := cmp.Or(time.Time(f.countedAt), counted, time.Now())
			r, err := change(c.client, ctx, f.filter(now), o)
			if !counted.IsZero() { // --counted-at must give the ages the same origin as in this dry run
				r.CountedAt = counted
			}
			if err == nil && r.Matched > 0 && !counted.IsZero() {
				defer c.noteCounted(counted)
			}
			defer c.noteDependents(cmd.Flags(), r.Dependents, o.DryRun)
			if r.Dependencies > 0 {
				c.notef("included: %s that must run first", display.Count(int(r.Dependencies), "dependency", "dependencies"))
			}
			if r.Needed > 0 {
				c.notef("left out: %s that dependents still need, or a parent or a clean-up; "+
					"reparto list --after ID shows the dependents", display.Count(int(r.Needed), "task", "tasks"))
			}
			if r.CleanUps > 0 {
				c.notef("left out: %s of clean-ups, which undo the work of runs; "+
					"only a filter with the --function of the clean-up selects it",
					display.Count(int(r.CleanUps), "task", "tasks"))
			}
			removes := cmd.Name() == "cancel" || cmd.Name() == "delete"
			if r.Refused > 0 && removes {
				c.notef("left out: %s that you may not change; reparto %s ID says why",
					display.Count(int(r.Refused), "task", "tasks"), cmd.Name())
			} else if r.Refused > 0 && cmd.Name() != "retry" {
				c.noteNotMoved(cmd.Name(), r.Refused)
			} else if r.Refused > r.WithCleanUps {
				c.notef("left out: %s with a dependency that --all can't retry, with a parent to retry instead, with a caller's authorization, or that you may not submit; reparto list shows their IDs, and reparto retry ID retries one or says why it can't", display.Count(int(r.Refused-r.WithCleanUps), "task", "tasks"))
			}
			if r.WithCleanUps > 0 {
				c.notef("left out: %s with clean-ups, which may have undone steps; "+
					"reparto retry ID --dry-run shows the choices for each",
					display.Count(int(r.WithCleanUps), "run", "runs"))
			}
			if r.Ordered > 0 {
				c.notef("left out: %s of functions with keep-first, --key-order or --key-debounce, or with a newer task under keep-latest, or with children that these may replace; retry them by their IDs, in the order in which they should run", display.Count(int(r.Ordered), "task", "tasks"))
			}
			switch {
			case err != nil:
				if r.Changed > 0 {
					c.notef("at least %s %s before it stopped; the same command continues with the rest", display.Count(int(r.Changed), "task", "tasks"), done)
				}
				return err
			case c.asJSON():
				return c.json(r)
			case o.DryRun:
				c.printf("%s would be %s\n", display.Count(int(r.Matched), "task", "tasks"), done)
			default:
				c.printf("%s %s\n", display.Count(int(r.Changed), "task", "tasks"), done)
			}
			return nil
		})
	}
	return cli.GuardDryRun(cmd)
}
