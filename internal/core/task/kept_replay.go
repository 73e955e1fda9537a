package task

import (
	"slices"
	"strings"

	"reparto/gen/reason"
)

// A handler that goes on after a failed step, as in a finally block, gets that failure again in each later attempt. If
// the failure also ends the handler, the task retries or snoozes until its attempts or its time to live are used up.
// The balancer can't read the run journal, so it finds such a task by the failed steps that its workers have reported.

// MayReplayFailure reports whether KeptReplay can find anything. It also works for a listed task.
func (r *Record) MayReplayFailure() bool {
	isRepeating := r.LastAttempt().Number > 1 && !r.State.Terminal()
	return isRepeating && r.Run().Failures.Events > 0 && !r.Repeats()
}

// KeptReplay is an attempt that has got kept failures again, and has then failed or snoozed.
type KeptReplay struct {
	Attempt int
	// Steps are the names of the failed steps, oldest first. There is at least one.
	Steps []string
	// IsCause says that the attempt has failed with the error of the only step. Otherwise the handler has snoozed or has
	// raised an error of its own, perhaps for another reason: a fallback may have done the work of these steps.
	IsCause bool
}

// KeptReplay examines the last attempt that has ended. It returns nil if that attempt has made progress, or has ended
// for a reason other than a kept failure. saved are the task's steps, and failed is the result of Saves.FailedSteps.
func (r *Record) KeptReplay(saved []Step, failed []FailedStep) *KeptReplay {
	last := r.lastEndedAttempt()
	if !r.MayReplayFailure() || last == nil || !isHandlersOwn(last.Failure) {
		return nil
	}
	var suspects []string
	hasNewFailure := false
	for _, f := range failed {
		isOld := int(f.Attempt) < last.Number
		hasNewFailure = hasNewFailure || !isOld
		switch {
		case !f.Kept || !isOld:
		case f.Name == last.Failure.Step:
			return &KeptReplay{Attempt: last.Number, Steps: []string{f.Name}, IsCause: true}
		case last.Failure.Step == "" || r.mayPassOn(last.Failure, f):
			suspects = append(suspects, f.Name)
		}
	}
	isProgress := func(s Step) bool { return s.Kind != Checkpoint && int(s.Attempt) >= last.Number }
	if len(suspects) == 0 || hasNewFailure || slices.ContainsFunc(saved, isProgress) {
		return nil
	}
	return &KeptReplay{Attempt: last.Number, Steps: suspects}
}

// lastEndedAttempt returns nil if no attempt has ended.
func (r *Record) lastEndedAttempt() *Attempt {
	for i := range slices.Backward(r.Attempts) {
		if !r.Attempts[i].Ended.IsZero() {
			return &r.Attempts[i]
		}
	}
	return nil
}

// interruptions are the reasons with which an attempt ends before its handler has decided anything.
var interruptions = []string{ReasonWorkerLost, ReasonAttemptTimeout, ReasonCancelled, ReasonSuspended}

// isHandlersOwn reports whether a handler has chosen this end of its attempt. After a deploy that does not fit the run,
// the cure is a rollback, and repeating a step could do the work of its fallback again. f may be nil.
func isHandlersOwn(f *Failure) bool {
	return f != nil && !slices.Contains(interruptions, f.Reason) && !slices.Contains(misfitReasons, reason.Reason(f.Reason))
}

// mayPassOn reports whether the step that has ended an attempt may only pass on the failure of a step inside it.
func (r *Record) mayPassOn(end *Failure, inner FailedStep) bool {
	return r.Run().StepsOverlapped && strings.Contains(end.Message, inner.Message)
}
