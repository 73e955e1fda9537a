package api

import (
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
)

// optionsToWire is the inverse of enqueuing.task; see GetTaskResponse.options. shown is the task as the caller may see
// it, with all its dependencies.
func optionsToWire(r *task.Record, shown *pb.Task, now time.Time) *pb.EnqueueTask {
	to := &pb.EnqueueTask{
		Function: r.Function, Key: r.Key, Priority: int32(r.Priority), MaxAttempts: int32(r.MaxAttempts),
		AttemptTimeout: optionalSpan(r.AttemptTimeout), OnFinish: shown.GetOnFinish(), After: shown.GetAfter(),
		Manual: shown.GetManual(), Unique: shown.GetUnique(), UniqueUntilStart: shown.GetUniqueUntilStart(),
	}
	d := r.Durable
	if d == nil {
		return to
	}
	if b := d.Backoff; b != (task.Backoff{}) {
		to.Backoff = &pb.Backoff{
			Initial: optionalSpan(b.Initial), Maximum: optionalSpan(b.Maximum),
			Multiplier: b.Multiplier, Jitter: b.Jitter,
		}
	}
	switch {
	case d.Delayed:
		// The record has no delay. RunAt was computed from it a moment before the task was accepted.
		to.Delay = optionalSpan(d.RunAt.Sub(r.Enqueued).Round(delayPrecision))
	case d.RunAt.After(now):
		to.RunAt = moment(d.RunAt)
	}
	if !d.DefaultTTL {
		to.TimeToLive = optionalSpan(d.TTL)
	}
	if !d.DefaultRetention {
		to.Retention, to.FailedRetention = optionalSpan(d.Retention), optionalSpan(d.FailedRetention)
	}
	return to
}

const delayPrecision = 100 * time.Millisecond

// optionalSpan converts a duration, and one that is not positive to nil.
func optionalSpan(d time.Duration) *durationpb.Duration {
	if d <= 0 {
		return nil
	}
	return durationpb.New(d)
}
