package explain

import (
	"fmt"
	"strings"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/text/timespan"
)

// explainWaits describes the first of the things that keep a task from its queue.
func explainWaits(x *dispatch.Explanation) string {
	r, waits := x.Record, x.Waits()
	switch {
	case waits.Has(task.WaitWorker):
		return fmt.Sprintf("It ran at worker %s, whose connection broke, or the balancer was restarted; "+
			"the worker has until %s to come back for it.", x.WorkerID, clock(r.Due))
	case waits.Has(task.WaitOlderTask) && x.Line.ID != "":
		return fmt.Sprintf("It waits for the older task %s of the same key, which it may not replace.", x.Line.ID)
	case waits.Has(task.WaitOlderTask):
		return "It may replace the older tasks of its key only once it is stored, and waits for that."
	case waits.Has(task.WaitTurn) && x.Line.Ahead > 0:
		return explainLine(x)
	case waits.Has(task.WaitTurn):
		return "It waits for earlier tasks of its key, which are being read from the store."
	case waits.Has(task.WaitDependencies) && r.Durable.DefaultTTL && !r.IsCleanUp():
		return "Its time to live is extended while it waits."
	case waits.Has(task.WaitDependencies): // explainAfter names them
		return fmt.Sprintf("It expires at %s.", clock(r.Deadline))
	case waits.Has(task.HandlerWaits):
		return explainSuspension(r)
	case waits.Has(task.WaitCancel):
		return fmt.Sprintf("A bulk action is about to cancel it. If that does not happen, it goes on at %s.", clock(r.Due))
	case waits.Has(task.WaitDelay):
		return fmt.Sprintf("It is delayed until %s.", clock(r.Due))
	case waits.Has(task.WaitBackoff):
		return explainBackoff(r)
	}
	return fmt.Sprintf("It waits for an answer until %s.", clock(r.Deadline))
}

func explainBackoff(r *task.Record) string {
	if len(r.Attempts) == 0 { // its assignment could not be sent
		return fmt.Sprintf("It waits until %s.", clock(r.Due))
	}
	last, why := &r.Attempts[len(r.Attempts)-1], ""
	if f := last.Failure; f != nil && f.Reason == task.ReasonSnoozed {
		return fmt.Sprintf("It waits until %s, as its handler has asked in attempt %d.", clock(r.Due), last.Number)
	}
	if f := last.Failure; f != nil && f.ErrorType != "" {
		why = fmt.Sprintf(" with %s (%s)", f.Reason, f.ErrorType)
	} else if f != nil && f.Reason != "" {
		why = " with " + f.Reason
	}
	if f := last.Failure; f != nil {
		why += inStep(f.Step)
	}
	return fmt.Sprintf("It waits until %s, after attempt %d failed%s.", clock(r.Due), last.Number, why)
}

// limited reports whether a queued task waits for a limit.
func limited(x *dispatch.Explanation) bool { return x.KeyUse.Limited() || x.FunctionUse.Limited() }

// explainLimits names the limits that a task waits for.
func explainLimits(x *dispatch.Explanation) string {
	var says []string
	add := func(u dispatch.Use, of string) {
		if u.Full() {
			says = append(says, fmt.Sprintf("%d of %d tasks %s run", u.Running, u.MaxRunning, of))
		}
		if u.NextToken > 0 {
			says = append(says, fmt.Sprintf("the next token for tasks %s comes in %s", of, timespan.Rounded(u.NextToken)))
		}
	}
	if key := x.Record.Key; key != "" {
		add(x.KeyUse, fmt.Sprintf("of key %q", key))
	} else {
		add(x.KeyUse, "without a key")
	}
	add(x.FunctionUse, "of function "+x.Record.Function)
	return strings.Join(says, ", and ")
}

// explainLine says which task of its key a task waits for.
func explainLine(x *dispatch.Explanation) string {
	first := x.Line
	var which string
	switch {
	case first.State.Terminal():
		which = "has ended, but its outcome is not stored yet"
	case first.State == task.Running:
		which = fmt.Sprintf("runs, attempt %d", first.Attempts)
	case first.State == task.Queued:
		which = "is queued"
	case first.Due.IsZero():
		which = "waits for other tasks or for an answer"
	case first.Attempts > 0:
		which = fmt.Sprintf("is in its backoff until %s, after attempt %d", clock(first.Due), first.Attempts)
	default:
		which = "is delayed until " + clock(first.Due)
	}
	text := fmt.Sprintf("It waits for task %s of the same key, which %s.", first.ID, which)
	switch {
	case first.Ahead >= countedUp:
		text += fmt.Sprintf(" %d tasks of the key or more are before it.", countedUp)
	case first.Ahead > 1:
		text += fmt.Sprintf(" %d tasks of the key are before it.", first.Ahead)
	}
	return text
}
