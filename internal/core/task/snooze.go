package task

import "reparto/gen/reason"

// ReasonSnoozed ends an attempt whose handler has put the task off. It does not count as a failure.
const ReasonSnoozed = string(reason.Snoozed)

// Snoozes reports whether a worker's answer gives the task back for a time.
func (f *Failure) Snoozes() bool { return f.Reason == ReasonCancelled && f.Retry && f.RetryAfter > 0 }
