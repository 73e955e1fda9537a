package endlog

import (
	"cmp"

	"reparto/gen/reason"
	"reparto/internal/core/task"
	"reparto/internal/wire/remedy"
)

func reasonOf(o *task.Outcome) string {
	r := task.Record{State: o.State, Outcome: *o}
	return r.Reason()
}

// wasAskedFor reports whether a caller or the handler has ended the task on purpose. Such an end is not logged. The
// switch lists the reasons to leave out of the log, so any reason that Reparto gains later is logged by default.
func wasAskedFor(o *task.Outcome, why string) bool {
	switch reason.Reason(why) {
	case reason.TaskCancelled, reason.Superseded, reason.ParentSucceeded:
		// Check the state too. If a handler waits for a second task that is cancelled, the handler's own task can fail
		// with the same reason, and that failure must be logged.
		return o.State == task.Cancelled
	case reason.Rejected:
		return true
	default:
		isHandlersOwn := !reason.Reason(why).Known() && why != ""
		return isHandlersOwn && !o.Failure.Retry
	}
}

// role is the relation of an ended task to other tasks, which decides whether a retry is good advice.
type role uint8

const (
	// standalone is a task that only an operator's retry would repair.
	standalone role = iota
	// child is a task whose parent may yet handle the failure.
	child
	// calledOff is a task that was cancelled because a dependency was cancelled or rejected on purpose.
	calledOff
)

func roleOf(t Task, o *task.Outcome) role {
	followsDependency := o.State == task.Cancelled && reasonOf(o) == string(reason.DependencyFailed)
	switch {
	case followsDependency && wasCalledOff(t.After):
		return calledOff
	case t.IsChild:
		return child
	default:
		return standalone
	}
}

// wasCalledOff reports whether the first task that has not succeeded was cancelled or rejected on purpose.
func wasCalledOff(after *task.After) bool {
	if after == nil || after.Cause == nil {
		return false
	}
	switch reason.Reason(after.Cause.Reason) {
	case reason.TaskCancelled, reason.Superseded, reason.ParentSucceeded, reason.ParentFinished:
		return after.Cause.State == task.Cancelled
	case reason.Rejected:
		return true
	default:
		return false
	}
}

// nextStep returns the advice for the log line about tasks that have ended in this way.
func nextStep(k kind) string {
	cure := cmp.Or(cures[reason.Reason(k.reason)], "mend the cause, which the task's error names")
	switch {
	case k.reason == task.CancelParentFinished: // no parent would use the result of a retry
	case k.role == calledOff:
		cure = "nothing, unless the dependency was ended by mistake"
	case k.role == child:
		cure = "nothing, if their parents handle the failure; otherwise " + cure + ", then retry the failed parents"
	default:
		cure += ", then retry the tasks that are still needed"
	}
	return remedy.Fit(cure + "; reparto explain ID says more")
}

// cures has the advice for each reason whose cause is not an error of the handler.
var cures = map[reason.Reason]string{
	reason.TaskExpired:              "provide the worker, signal or answer in time, or raise the time to live",
	reason.Snoozed:                  "let the handler snooze less, or give the function a longer time to live",
	reason.NoWorker:                 "start a worker for the function",
	reason.UnknownFunction:          "start a worker that has a handler for the function",
	reason.WorkerLost:               "find out why the workers crash or hang",
	reason.ProcessDied:              "find out why the handler's process dies",
	reason.MemoryExceeded:           "raise the worker's limit of memory",
	reason.AttemptTimeout:           "make the handler faster, or raise its attempt timeout",
	reason.InvalidPayload:           "correct the payload; after a deploy, roll the worker back, or let its type accept the payload",
	reason.StepValueInvalid:         "roll the worker back, or let its types accept the saved values",
	reason.StepNameReused:           "roll the worker back, or in a loop, add the index to the name",
	reason.StepOutcomeChanged:       "roll the worker back, and check what both branches have done",
	reason.ChildrenReordered:        "compute the list of children in a step",
	reason.TooManySteps:             "let the handler begin again before it has 10,000 names",
	reason.NotesTooLarge:            "make the values of steps, children and dependencies smaller",
	reason.ResultTooLarge:           "return a smaller result, or raise the limit that the task's error names",
	reason.PayloadTooLargeForWorker: "start a worker that accepts larger payloads",
	reason.PayloadTooLargeForText:   "start a worker that does not use the text protocol",
	reason.BlobMissing:              "restore the payload in the blob store",
	reason.StoreRefused:             "mend the error of the store, which this log has",
	reason.StoreUnavailable:         "mend the error of the store, which this log has",
	reason.DependencyFailed:         "mend the dependency or the child that has not succeeded",
	reason.DependencyMissing:        "enqueue the dependency again",
	reason.ParentFinished:           "if they should finish, let the parent wait for them, or detach them",
}
