package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"reparto/client"
	"reparto/internal/cli"
	"reparto/internal/cli/display"
)

// checkFrom refuses a --from that would be ignored, since a plain retry keeps the steps that it should forget.
func checkFrom(cmd *cobra.Command, _ []string) error {
	from := cmd.Flags().Lookup("from")
	switch {
	case !from.Changed && cmd.Flags().Lookup("drop-signal").Value.String() == "true":
		return cli.Usagef("--drop-signal needs --from: name the receive that has taken the signal")
	case !from.Changed:
		return nil
	case from.Value.String() == "":
		return cli.Usagef("--from is empty: give the name of a step, sleep, receive or child")
	case cmd.Flags().Lookup("all").Value.String() == "true":
		return cli.Usagef("--from does not work with --all: give the IDs of the tasks")
	}
	return nil
}

// noteRepair says what a retry has done to the steps, children and ancestors of its task.
func (c *caller) noteRepair(t *client.TaskInfo) {
	id := display.Clean(t.ID)
	if len(t.RetriedAncestors) > 0 {
		c.notef("retried with it, as its ancestors: %s", someNames(t.RetriedAncestors))
	}
	if len(t.NewKeys) > 0 {
		c.notef("%s repeats these steps with new idempotency keys, so their effects happen again: %s",
			id, someNames(t.NewKeys))
	}
	if names := t.MaybeUndone; len(names) > 0 {
		c.notef("%s keeps %s that a clean-up may have undone: %s",
			id, display.Count(len(names), "step", "steps"), someNames(names))
	}
	if len(t.KeptChildren) > 0 {
		c.notef("%s keeps the failures of these children, since its handler has gone on: %s", id, someNames(t.KeptChildren))
	}
	if p := t.Plan; p != nil {
		rest := client.RetryPlan{
			Repeated: p.Repeated, ForgottenFailures: p.ForgottenFailures, Interrupted: p.Interrupted,
			BlockedChildren: p.BlockedChildren, DeletedChildren: p.DeletedChildren,
			CleanUps: p.CleanUps, Incomplete: p.Incomplete,
		}
		for _, line := range c.planLines(&rest) {
			c.notef("%s %s", id, line)
		}
	}
}

func someNames(names []string) string {
	list := display.Clean(strings.Join(names[:min(len(names), maxShownSteps)], ", "))
	if more := len(names) - maxShownSteps; more > 0 {
		list += fmt.Sprintf(" and %d more, which get --wide shows", more)
	}
	return list
}

// maxKeptSteps is how many steps noteKeptSteps names.
const maxKeptSteps = 5

// noteKeptSteps names the last saved steps of a run that was retried after a step had failed. Its handler may
// have undone its work in these, and then must not simply continue. The time at which a step has failed is not
// stored, so the note can't leave out the steps before it.
func (c *caller) noteKeptSteps(ctx context.Context, t *client.TaskInfo) {
	if !t.HasSaves {
		return
	}
	failed := lastFailure(t.Attempts)
	if failed == nil || failed.Step == "" {
		return
	}
	whole, _ := c.client.Get(ctx, t.ID, client.WithSteps()) // the retry is done without the note
	var kept []string
	for _, s := range whole.Steps {
		if s.Kind == client.KindStep && s.Attempt <= failed.Attempt {
			kept = append(kept, display.Clean(s.Name))
		}
	}
	if len(kept) == 0 {
		return
	}
	last := strings.Join(kept[max(0, len(kept)-maxKeptSteps):], ", ")
	c.notef("%s had failed in %s, and does not repeat its saved steps, which end with: %s", display.Clean(t.ID), display.Clean(failed.Step), last)
	c.notef("if one of them has undone another, cancel the task, and retry it with --from and the undone step; " +
		"add --dry-run first, to see which steps that repeats with new idempotency keys")
}

// lastFailure returns the failure of the last attempt that has ended, or nil.
func lastFailure(attempts []client.Attempt) *client.TaskError {
	for _, a := range slices.Backward(attempts) {
		if !a.Ended.IsZero() {
			failed, _ := errors.AsType[*client.TaskError](a.Err)
			return failed
		}
	}
	return nil
}
