package task

import (
	"slices"
	"time"
)

// Changed returns since when a task has been in its present state. It works on the record of a listing.
func (r *Record) Changed() time.Time {
	if r.State.Terminal() {
		return r.Finished
	}
	last := r.LastAttempt()
	times := []time.Time{r.unfinishedSince(), last.Started, last.Ended}
	// Due alone is not enough: a task that returns to its place in the queue after an attempt keeps its Due.
	if r.State == Queued {
		times = append(times, r.Due)
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// unfinishedSince returns when an unfinished task was enqueued or, if that is later, retried by hand.
func (r *Record) unfinishedSince() time.Time {
	if r.Durable == nil || r.Durable.RetriedAt <= r.Enqueued.UnixNano() {
		return r.Enqueued
	}
	return time.Unix(0, r.Durable.RetriedAt)
}

// matchedWhenCounted reports whether a task that meets the other conditions of q has met them since before CountedAt.
func (q *Query) matchedWhenCounted(r *Record) bool {
	if q.CountedAt.IsZero() {
		return true
	}
	// For example, a bulk cancel by function has counted a queued task, and still takes it after its start.
	anyUnfinished := q.States()&UnfinishedStates == UnfinishedStates && q.Worker == ""
	if anyUnfinished && !r.State.Terminal() {
		return r.unfinishedSince().Before(q.CountedAt)
	}
	return r.Changed().Before(q.CountedAt)
}

// FinishedAfterCount reports whether a task has got its outcome since CountedAt. It is false without that condition.
func (q *Query) FinishedAfterCount(r *Record) bool {
	return !q.CountedAt.IsZero() && r.State.Terminal() && !r.Finished.Before(q.CountedAt)
}
