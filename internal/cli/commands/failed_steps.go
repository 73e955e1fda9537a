package commands

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// addRepeatFlags adds the flags of retry that repeat failed steps. cmd must have --all.
func addRepeatFlags(cmd *cobra.Command) *client.Repeat {
	repeat, flags := &client.Repeat{}, cmd.Flags()
	flags.StringArrayVar(&repeat.Steps, "repeat", nil,
		"run the failed step or child `NAME` again, although the handler has caught its error; may be repeated")
	flags.BoolVar(&repeat.All, "repeat-failed", false, "as --repeat, for all failed steps, but no child")
	withoutVariables(flags, "repeat", "repeat-failed")
	cmd.Args = cobra.MatchAll(func(*cobra.Command, []string) error {
		switch {
		case slices.ContainsFunc(repeat.Steps, func(name string) bool { return name == "" || !utf8.ValidString(name) }):
			return cli.Usagef("--repeat is empty or no text: give the name of a failed step, or use --repeat-failed")
		case (repeat.All || len(repeat.Steps) > 0) && flags.Lookup("all").Value.String() == "true":
			return cli.Usagef("--repeat and --repeat-failed do not work with --all, since a task may have made up " +
				"for its failure, and would do that work twice: give the IDs of the tasks")
		}
		return nil
	}, cmd.Args)
	return repeat
}

// errorText formats the error of a failed step. Either part may be empty.
func errorText(errorType, message string) string {
	if errorType == "" || message == "" {
		return errorType + message
	}
	return message + " (" + errorType + ")"
}

// noteKeptFailures lists the failed steps that a retry does not call again.
func (c *caller) noteKeptFailures(id string, failed []client.FailedStep) {
	kept := slices.DeleteFunc(slices.Clone(failed), func(f client.FailedStep) bool { return !f.Kept })
	if len(kept) == 0 {
		return
	}
	c.notef("%s keeps %s, which its handler has caught:", display.Clean(id), display.Count(len(kept), "failure", "failures"))
	for _, f := range kept[:min(len(kept), maxShownSteps)] {
		c.notef("  %s: %s", display.Clean(f.Name), c.short(errorText(f.ErrorType, f.Message), 120))
	}
	if more := len(kept) - maxShownSteps; more > 0 {
		c.notef("  and %d more, which get --wide shows", more)
	}
}

// noteKeptEnding explains a task that has failed with kept failures, which names the remedies.
func (c *caller) noteKeptEnding(ctx context.Context, t *client.TaskInfo) {
	keeps := slices.ContainsFunc(t.FailedSteps, func(f client.FailedStep) bool { return f.Kept })
	if t.State != client.Failed || !keeps || c.asJSON() {
		return
	}
	if x, err := c.client.Explain(ctx, t.ID); err == nil {
		c.notef("%s: %s", display.Clean(t.ID), cli.Advice(display.Clean(x.Text)))
	}
}

var failedStepColumns = []display.Column{
	{Head: "FAILED STEP", Least: 12}, {Head: "ATTEMPT", Rank: 2}, {Head: "FAILED", Rank: 1},
	{Head: "TRIES"}, {Head: "KEPT"}, {Head: "ERROR", Least: 20},
}

// printFailedSteps prints the latest failed steps of a task.
func (c *caller) printFailedSteps(steps []client.FailedStep) error {
	if len(steps) == 0 {
		return nil
	}
	var rows [][]string
	for _, s := range steps[c.beginSteps(len(steps)):] {
		kept := "no"
		if s.Kept {
			kept = "yes"
		}
		rows = append(rows, []string{
			display.Clean(s.Name), strconv.Itoa(s.Attempt), display.Moment(s.Failed), strconv.Itoa(s.Tries), kept,
			errorText(display.Clean(s.ErrorType), c.short(s.Message, 120)),
		})
	}
	return c.table(failedStepColumns, rows)
}

// failedStep returns the details of a row.
func (t *treeTable) failedStep(f *pb.FailedStep) string {
	text := fmt.Sprintf("%s; %s, at %s", errorText(display.Clean(f.GetErrorType()), t.short(f.GetMessage(), 60)),
		display.Count(int(f.GetTries()), "try", "tries"), display.Moment(f.GetFailTime().AsTime()))
	if f.GetKept() {
		text += ", kept"
	}
	return text
}
