package api

import (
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
