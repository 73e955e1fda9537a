package commands

import (
	"fmt"
	"slices"
	"strings"

	"reparto/client"
	"reparto/internal/cli/display"
	"reparto/internal/text/shell"
)

// printPlan prints the result of a dry run.
func (c *caller) printPlan(t client.TaskInfo) error {
	if c.asJSON() {
		t.FailedSteps = nil // the output of a real retry lacks this field too
		return c.json(t)
	}
	p := t.Plan
	c.printf("%s is still %s. This retry:\n", display.Clean(t.ID), t.State)
	if len(p.Repeated)+len(p.DeletedChildren) == 0 && !p.Incomplete {
		c.printf("  repeats nothing that has succeeded\n")
	}
	for _, line := range c.planLines(p) {
		c.printf("  %s\n", line)
	}
	if len(t.RetriedAncestors) > 0 {
		c.printf("  also retries its ancestors: %s\n", someNames(t.RetriedAncestors))
	}
	for _, advice := range p.Advice {
		c.printf("%s\n", display.Clean(advice))
	}
	return nil
}

// planLines returns a line of text for each effect of a retry. Each line begins with a verb, to complete a sentence
// that starts with "This retry". An example is "repeats what has succeeded: charge".
func (c *caller) planLines(p *client.RetryPlan) (lines []string) {
	add := func(label string, names []string) {
		more := ""
		if len(names) > maxShownSteps && !c.wide {
			more = fmt.Sprintf(" and %d more, which --wide shows", len(names)-maxShownSteps)
			names = names[:maxShownSteps]
		}
		if len(names) > 0 {
			lines = append(lines, label+": "+display.Clean(strings.Join(names, ", "))+more)
		}
	}
	add("repeats what has succeeded", p.Repeated)
	add("starts deleted children anew, with all their steps", p.DeletedChildren)
	add("gives new idempotency keys to", p.NewKeys)
	if p.Interrupted {
		lines = append(lines, "gives a new idempotency key to any step that was interrupted")
	}
	add("forgets kept failures", p.ForgottenFailures)
	add("follows clean-ups that have run", p.CleanUps)
	add("takes as done what a clean-up may have undone", p.MaybeUndone)
	add("keeps the failures of", slices.Concat(p.KeptFailures, p.KeptChildren))
	add("can't continue children with clean-ups", p.BlockedChildren)
	if p.Incomplete {
		lines = append(lines, "may do more, such as run a kept failure again or change further keys: "+
			"steps have overlapped, the run is very large, a child has not ended, or its worker is old")
	}
	return lines
}

// noteAdvice prints what the user can do about the steps and children that stay failed despite the retry.
func (c *caller) noteAdvice(t client.TaskInfo) {
	explain := shell.Command("explain", []string{t.ID})
	keepsStep := slices.ContainsFunc(t.FailedSteps, func(f client.FailedStep) bool { return f.Kept })
	switch {
	case t.Plan != nil && len(t.Plan.Advice) > 0:
		for _, advice := range t.Plan.Advice {
			c.notef("%s", display.Clean(advice))
		}
		c.notef("that holds if the task fails at the same place again; otherwise ask %s", explain)
	case keepsStep || len(t.KeptChildren) > 0:
		c.notef("if the task fails again, ask %s", explain)
	}
}
