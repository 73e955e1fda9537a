package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/charmbracelet/x/ansi"

	"reparto/client"
	"reparto/internal/cli/display"
)

var noRetryTexts = map[client.NoRetry]string{
	client.NoRetryNotRequested: "the handler did not ask for a retry",
	client.NoRetryAttemptsUsed: "the attempts are used up",
	client.NoRetryTimeToLive:   "the time to live ended before another attempt",
	client.NoRetryWorkersLost:  "too many workers were lost while they ran it",
}

// attemptsText counts the attempts of a task, and says why no other followed, or how many may fail.
func attemptsText(t *client.TaskInfo) string {
	text := fmt.Sprintf("%d failed, %d lost", t.FailedAttempts, t.LostAttempts)
	switch {
	case t.NoRetry != "":
		return text + "; " + cmp.Or(noRetryTexts[t.NoRetry], display.Clean(string(t.NoRetry)))
	case t.Finished.IsZero():
		return text + fmt.Sprintf("; it ends when %d have failed", t.MaxAttempts)
	}
	return text
}

func stackOf(a client.Attempt) string {
	if failed, ok := errors.AsType[*client.TaskError](a.Err); ok {
		return failed.Stack
	}
	return ""
}

// printStacks prints the stacks of attempts. It does not repeat one.
func (c *caller) printStacks(attempts []client.Attempt) {
	first := map[string]int{}
	for _, a := range attempts {
		switch stack := stackOf(a); {
		case stack == "":
		case first[stack] != 0:
			c.printf("\nStack of attempt %d: as of attempt %d\n", a.Number, first[stack])
		default:
			first[stack] = a.Number
			c.printf("\nStack of attempt %d:\n", a.Number)
			for line := range strings.Lines(stack) {
				const indent = "    "
				wrapped := ansi.Hardwrap(stackLine(line), c.width-len(indent), true) // not at all without a terminal
				c.printf("%s%s\n", indent, strings.ReplaceAll(wrapped, "\n", "\n"+indent))
			}
		}
	}
}

// printLastStack prints the latest stack of a task that has not succeeded, if it has one.
func (c *caller) printLastStack(ctx context.Context, x *client.Explanation) {
	if x.State == client.Succeeded {
		return
	}
	t, _ := c.client.Get(ctx, x.ID) // the explanation is right without the stack
	for _, a := range slices.Backward(t.Attempts) {
		if stackOf(a) != "" {
			c.printStacks([]client.Attempt{a})
			return
		}
	}
}

// stackLine makes a line safe for a terminal. Unlike clean, it keeps indentation and backslashes,
// which are common in paths and source code.
func stackLine(line string) string {
	var b strings.Builder
	for _, r := range strings.TrimRight(line, "\r\n") {
		switch {
		case r == '\t':
			b.WriteString("    ")
		case unicode.IsPrint(r):
			b.WriteRune(r)
		default:
			b.WriteString(strings.Trim(strconv.QuoteRune(r), "'"))
		}
	}
	return b.String()
}
