package api

import (
	"fmt"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/api/admission"
	"reparto/internal/core/task"
)

// addStacks gives the attempts of t, which was made from r, their stacks if the caller may see them.
func addStacks(who *admission.Caller, t *pb.Task, r *task.Record) {
	if !who.SeesLogs(r.Owner) {
		return
	}
	for i := range r.Attempts {
		if stack := r.Attempts[i].Stack(); stack != "" {
			t.Attempts[i].Failure.Stack = stack
		}
	}
}

// explainNoRetry says why no attempt followed the last one, after a space; empty if that does not apply.
func explainNoRetry(r *task.Record) string {
	const begin = " No attempt followed, because "
	switch r.NoRetry() {
	case task.RetryNotRequested:
		return begin + "the handler did not ask for a retry."
	case task.AttemptsUsed:
		return begin + fmt.Sprintf("the attempts are used up: %d of %d failed.", r.FailedAttempts, r.MaxAttempts)
	case task.TimeToLiveEnded:
		return begin + "the time to live ended before another could begin."
	case task.WorkersLost:
		return begin + "too many workers were lost while they ran the task."
	}
	return ""
}
