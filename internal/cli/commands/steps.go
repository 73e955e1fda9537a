package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/cli/display"
	"reparto/internal/text/timespan"
)

// maxShownSteps is how many steps get prints without --wide.
const maxShownSteps = 50

// taskState returns the state of a task for people, with what a scheduled one waits for.
func taskState(t *client.TaskInfo) string {
	if t.Manual && t.State == client.Scheduled && t.Waiting == nil {
		return string(t.State) + " (manual)"
	}
	if len(t.AwaitedSignals) > 0 {
		return string(t.State) + " (waiting)"
	}
	return stateOf(t.State, t.Waiting)
}

// runFields returns the lines of get about a task's parent and children.
func runFields(t *client.TaskInfo) (all [][2]string) {
	if t.ParentID != "" {
		parent := display.Clean(t.ParentID + ", as " + t.ChildName)
		if t.CleanUp {
			parent += " (clean-up: it runs if the parent does not succeed)"
		} else if t.Detached {
			parent += " (detached)"
		}
		all = append(all, [2]string{"parent", parent})
	}
	var counts []string
	for _, c := range t.Children {
		counts = append(counts, fmt.Sprintf("%d %s", c.Tasks, strings.ToLower(string(c.State))))
	}
	if len(counts) > 0 {
		all = append(all, [2]string{"children", strings.Join(counts, ", ")})
	}
	return all
}

// inStep begins the text of a failure with its step, which may be empty.
func inStep(name string) string {
	if name == "" {
		return ""
	}
	return "step " + name + ": "
}

// stepTry formats the step that a handler is in.
func (c *caller) stepTry(t client.StepTry) string {
	if try := tryText(t.Number, t.LastError); try != "" {
		return c.short(t.Name+", "+try, 300)
	}
	return display.Clean(t.Name)
}

// tryText describes a try of a step that is not the first.
func tryText(number int, lastError string) string {
	switch {
	case lastError != "":
		return fmt.Sprintf("try %d, after: %s", number, lastError)
	case number > 1:
		return fmt.Sprint("try ", number)
	default:
		return ""
	}
}

// failedTry formats the error of an attempt that was suspended until the next try of a step. It is empty for others.
func failedTry(err error) string {
	f := failureOf(err)
	if f.Reason != string(reason.Suspended) || f.Step == "" {
		return ""
	}
	return inStep(f.Step) + cmp.Or(errorText(f.ErrorType, f.Message), "a try has failed")
}

// noteFailedStep names the step of a task's failure on standard error. Programs read standard output.
func (c *caller) noteFailedStep(ctx context.Context, err error) {
	if failed, ok := errors.AsType[*client.TaskError](err); ok && failed.Step != "" {
		c.notef("%s has failed in the step %s", display.Clean(failed.TaskID), display.Clean(failed.Step))
		t, _ := c.client.Get(ctx, failed.TaskID, client.WithSteps()) // the failure is reported without the note
		c.noteKeptEnding(ctx, &t)
	}
}

var stepColumns = []display.Column{{Head: "STEP", Least: 12}, {Head: "KIND"}, {Head: "ATTEMPT", Rank: 2}, {Head: "STARTED", Rank: 1}, {Head: "TOOK"}, {Head: "VALUE", Least: 12}}

// savedValue formats the value of a step or a signal, which has the given size.
func (c *caller) savedValue(value []byte, size int64) string {
	if int64(len(value)) < size {
		return display.Count(int(size), "byte", "bytes") + ", withheld or too large to show"
	}
	return c.data(value, nil, false)
}

// beginSteps prints what precedes a table of so many steps, and returns how many of the first it must leave out.
func (c *caller) beginSteps(steps int) (earlier int) {
	c.printf("\n")
	if steps <= maxShownSteps || c.wide {
		return 0
	}
	earlier = steps - maxShownSteps
	c.printf("%s left out; --wide shows all\n", display.Count(earlier, "earlier step is", "earlier steps are"))
	return earlier
}

// printSteps prints the latest steps of a task.
func (c *caller) printSteps(t *client.TaskInfo) error {
	steps := t.Steps
	if len(steps) == 0 {
		return nil
	}
	steps = steps[c.beginSteps(len(steps)):]
	var rows [][]string
	taken := map[string][]string{}
	for _, s := range t.Signals {
		taken[s.TakenBy] = append(taken[s.TakenBy], s.Name)
	}
	for _, s := range steps {
		value := c.savedValue(s.Value, s.Size)
		if s.Kind == client.KindSleep {
			value = "until " + display.At(s.Ended)
		} else if s.Kind == client.KindReceive || s.Kind == client.KindCloseInbox {
			value = display.Clean(takenText(taken[s.Name]))
		}
		rows = append(rows, []string{display.Clean(s.Name), strings.ToLower(string(s.Kind)), strconv.Itoa(s.Attempt), display.Moment(s.Started), timespan.Rounded(s.Ended.Sub(s.Started)), value})
	}
	return c.table(stepColumns, rows)
}
