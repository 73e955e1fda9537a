package worker

import (
	"time"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// Verdict is what a handler's error asks for. At most one of its booleans is true. An error without any fails its
// task, unless a RetryPolicy further out retries it.
type Verdict struct {
	// Reason is that of Fail, or of a call that has failed, such as STEP_TIMEOUT; otherwise it is empty.
	Reason string
	// Retry comes from Retry, a RetryPolicy or the handler of a typed.Job.
	Retry bool
	// Fatal comes from Fatal, or from a call that no retry can help.
	Fatal bool
	// Snooze comes from Snooze, and Suspended from ErrSuspended. Neither is a failure.
	Snooze, Suspended bool
	// After is the time of a snooze or a retry. 0: the task's backoff.
	After time.Duration
}

// VerdictOf returns what an error asks for, however it is wrapped, for middleware and tests. For nil and for a plain
// error it returns the zero Verdict.
func VerdictOf(err error) Verdict {
	err = failure.Finite(err)
	if steps.OnlySuspends(err) {
		return Verdict{Suspended: true}
	}
	e := failure.Combine(err)
	return Verdict{
		Reason: e.Reason, Retry: e.Retry == failure.Yes && !e.Snooze, Fatal: e.Retry == failure.No,
		Snooze: e.Snooze, After: e.After,
	}
}
