package task

import "regexp"

// backoffName matches the name of the sleep in which a failed step waits for its next try; see TIMEOUTS in
// worker.proto. The handler is suspended as for any sleep, but operators see a backoff.

var backoffName = regexp.MustCompile(`^(.+)~retry/\d+$`)

// BackoffStep returns the name of the step that backs off in the named sleep, or "" if the sleep is no backoff.
func BackoffStep(sleep string) string {
	m := backoffName.FindStringSubmatch(sleep)
	if m == nil {
		return ""
	}
	return m[1]
}

// TryError is the error of a step that will be tried again. An older worker reports none.
type TryError struct{ Type, Message string }

// Clean cuts the type and the message to their limits. The result does not keep the strings of e in memory.
func (e TryError) Clean() TryError {
	return TryError{Type: CleanErrorType(e.Type), Message: cleanPrefix(e.Message, maxFailedStepMessage)}
}

// Suspension returns the Failure of an attempt that ends with these waits. It has the first step that waits for its
// next try, with that step's error.
func Suspension(waits []Suspend) *Failure {
	f := &Failure{Reason: ReasonSuspended, Retry: true}
	for i := range waits {
		if step := BackoffStep(waits[i].SleepName); step != "" {
			f.Step = CleanStepName(step)
			f.ErrorType, f.Message = waits[i].Error.Type, waits[i].Error.Message
			break
		}
	}
	return f
}

// StepBacksOff reports whether the attempt was suspended until the next try of a step.
func (a *Attempt) StepBacksOff() bool { return a.Suspended() && a.Failure.Step != "" }

// InStepBackoff reports whether a step of the task waits for its next try. It also works for a listed task.
func (r *Record) InStepBackoff() bool {
	after := int(r.Run().BackoffAfter)
	return r.State == Scheduled && after != 0 && after == r.LastAttempt().Number
}
