package task

import "reparto/gen/reason"

// NoRetry is why a failed attempt was the last. The numbers are those of the contract.
type NoRetry uint8

// The values of NoRetry, other than 0: no attempt has ended the task.
const (
	RetryNotRequested NoRetry = iota + 1
	AttemptsUsed
	TimeToLiveEnded
	WorkersLost
)

// NoRetry returns why no attempt followed the last one of a FAILED or EXPIRED task. It does not
// need r.Attempts, so it also works for a listing, and for tasks that older balancers finished.
func (r *Record) NoRetry() NoRetry {
	f := r.Outcome.Failure
	switch {
	case r.Manual():
		return 0
	case r.State == Expired && r.Outcome.Attempt > 0:
		return TimeToLiveEnded
	case r.State != Failed || f == nil || endsWithoutAttempt(f.Reason):
		return 0
	case f.Reason == ReasonWorkerLost && !f.Retry && r.LostAttempts > 0:
		return WorkersLost
	case f.Reason == ReasonSnoozed && f.Retry && r.FailedAttempts < r.MaxAttempts:
		return TimeToLiveEnded
	case r.FailedAttempts == 0:
		return 0
	case !f.Retry:
		return RetryNotRequested
	case r.FailedAttempts >= r.MaxAttempts:
		return AttemptsUsed
	}
	return TimeToLiveEnded
}

// endsWithoutAttempt reports whether the balancer fails tasks for this reason whatever their
// attempts did.
func endsWithoutAttempt(why string) bool {
	switch why {
	case ReasonStoreRefused, ReasonPayloadTooLargeForWorker, ReasonPayloadTooLargeForText, string(reason.NotesTooLarge):
		return true
	}
	return false
}
