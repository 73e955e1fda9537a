package measure

import (
	"time"

	"reparto/internal/core/task"
)

// Totals count what has happened to one function's tasks.
type Totals struct {
	Submitted, Succeeded, Failed, Cancelled, Expired, Retried int64
	// Lost counts attempts that were lost with their worker, except those that end
	// because the balancer stops.
	Lost int64
	// HandedOver counts assignments to other balancers, and Returned those of them for
	// which there was no free slot.
	HandedOver, Returned int64
	// Foreign counts the tasks of other balancers that were assigned here. No other total
	// includes them.
	Foreign int64
	// Superseded counts the cancelled tasks that a newer one of their key replaced.
	Superseded int64
	// FailedChildren and ExpiredChildren are those of Failed and Expired for which a parent answers: it handles
	// their outcome, or fails itself. These are all children that are not detached.
	FailedChildren, ExpiredChildren int64
	// RevivedFailed and RevivedExpired count the tasks of Unhandled that were retried by hand within RecentFailure.
	RevivedFailed, RevivedExpired int64
	// Calls counts the submitted tasks by outcome. Only the refused ones are in no other total.
	Calls [CallOutcomes]int64
	// FailedCalls and ExpiredCalls are the submitted tasks among Failed and Expired.
	FailedCalls, ExpiredCalls int64
}

// CountCall counts the outcome of a submitted task, beside CountOutcome. A refused one has the state task.None.
func (t *Totals) CountCall(outcome CallOutcome, state task.State) {
	t.Calls[outcome]++
	switch state {
	case task.Failed:
		t.FailedCalls++
	case task.Expired:
		t.ExpiredCalls++
	default:
	}
}

// RecentFailure is for how long the console lists a failure as a problem.
const RecentFailure = time.Hour

// CountRevival counts the retry of a task that had this outcome. parent is as for CountOutcome.
func (t *Totals) CountRevival(was task.State, parent *task.Parent) {
	var outcome Totals
	outcome.CountOutcome(was, parent)
	failed, expired := outcome.Unhandled()
	t.RevivedFailed += failed
	t.RevivedExpired += expired
}

// CountOutcome counts the outcome of a task whose parent is given, or nil.
func (t *Totals) CountOutcome(state task.State, parent *task.Parent) {
	t.Count(state)
	switch {
	case parent == nil || parent.Detached:
	case state == task.Failed:
		t.FailedChildren++
	case state == task.Expired:
		t.ExpiredChildren++
	}
}

// Unhandled returns the numbers of failed and expired tasks for which no parent answers.
func (t *Totals) Unhandled() (failed, expired int64) {
	return t.Failed - t.FailedChildren, t.Expired - t.ExpiredChildren
}

// Count counts an outcome.
func (t *Totals) Count(state task.State) {
	switch state {
	case task.Succeeded:
		t.Succeeded++
	case task.Failed:
		t.Failed++
	case task.Cancelled:
		t.Cancelled++
	case task.Expired:
		t.Expired++
	default: // no outcome
	}
}

// Plus adds the counts of o, multiplied by times.
func (t Totals) Plus(o Totals, times int64) Totals {
	t.Submitted += times * o.Submitted
	t.Succeeded += times * o.Succeeded
	t.Failed += times * o.Failed
	t.Cancelled += times * o.Cancelled
	t.Expired += times * o.Expired
	t.Retried += times * o.Retried
	t.Lost += times * o.Lost
	t.HandedOver += times * o.HandedOver
	t.Returned += times * o.Returned
	t.Foreign += times * o.Foreign
	t.Superseded += times * o.Superseded
	t.FailedChildren += times * o.FailedChildren
	t.ExpiredChildren += times * o.ExpiredChildren
	t.RevivedFailed += times * o.RevivedFailed
	t.RevivedExpired += times * o.RevivedExpired
	for outcome, n := range o.Calls {
		t.Calls[outcome] += times * n
	}
	t.FailedCalls += times * o.FailedCalls
	t.ExpiredCalls += times * o.ExpiredCalls
	return t
}
