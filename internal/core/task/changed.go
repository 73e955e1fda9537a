package task

import (
	"slices"
	"time"
)

// Changed returns since when a task has been in its present state. It works on the record of a listing.
//
// A record has no time of a retry by hand, except as the Due of a QUEUED task. So a task that is SCHEDULED again
// after such a retry counts from its last attempt, or from its enqueue.
func (r *Record) Changed() time.Time {
	if r.State.Terminal() {
		return r.Finished
	}
	last := r.LastAttempt()
	times := []time.Time{r.Enqueued, last.Started, last.Ended}
	// Due alone is not enough: a task that returns to its place in the queue after an attempt keeps its Due.
	if r.State == Queued {
		times = append(times, r.Due)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}
