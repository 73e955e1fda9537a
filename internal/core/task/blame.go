package task

import "reparto/gen/reason"

// MayBeWorkersFault reports whether the failure is an error that a broken worker would cause. It is not if the handler
// has judged the task, with a reason of its own or a time for the retry.
func (f *Failure) MayBeWorkersFault() bool {
	switch reason.Reason(f.Reason) {
	case reason.HandlerError, reason.Panic, reason.ProcessDied, reason.ExitStatus, reason.ExecFailed,
		reason.TextWorkerError:
		return f.RetryAfter == 0
	case reason.RPCStatus:
		return isServerError(f.Status)
	default:
		return false
	}
}

// isServerError reports whether an encoded google.rpc.Status has a code that blames the server. Encoders write the
// code first, as one byte after its tag. A status in another form counts as no such error.
func isServerError(status string) bool {
	const codeTag = 1 << 3
	const unknown, internal, unavailable, dataLoss = 2, 13, 14, 15
	if len(status) < 2 || status[0] != codeTag {
		return false
	}
	switch status[1] {
	case unknown, internal, unavailable, dataLoss:
		return true
	default:
		return false
	}
}
