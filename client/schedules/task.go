package schedules

import (
	"time"

	"reparto/client"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

// Task is the task of each run, at most 64 KiB by default. client.DurableTask describes the
// fields. The balancer adds reparto-schedule and reparto-scheduled-time to the metadata.
type Task struct {
	Function        string            `json:"function"`
	Payload         []byte            `json:"payload"`
	Key             string            `json:"key"`
	Metadata        map[string]string `json:"metadata"`
	Priority        int               `json:"priority"`
	MaxAttempts     int               `json:"max_attempts"`
	Backoff         client.Backoff    `json:"backoff"`
	AttemptTimeout  time.Duration     `json:"attempt_timeout"`
	TTL             time.Duration     `json:"time_to_live"`
	Retention       time.Duration     `json:"retention"`
	FailedRetention time.Duration     `json:"failed_retention,omitzero"`
	OnFinish        client.Callback   `json:"on_finish,omitzero"`
	Manual          bool              `json:"manual,omitzero"`
	// Unique skips a run while a task with this value is unfinished, also one that no schedule has made.
	Unique           string `json:"unique,omitzero"`
	UniqueUntilStart bool   `json:"unique_until_start,omitzero"`
}

func (t *Task) wire() *pb.EnqueueTask {
	durable := convert.Durable[client.Backoff, client.Callback, client.After]{
		Function: t.Function, Payload: t.Payload, Key: t.Key, Metadata: t.Metadata, Priority: t.Priority, MaxAttempts: t.MaxAttempts,
		Backoff: t.Backoff, AttemptTimeout: t.AttemptTimeout, TTL: t.TTL, Retention: t.Retention, FailedRetention: t.FailedRetention, OnFinish: t.OnFinish,
		Manual: t.Manual,
		Unique: t.Unique, UniqueUntilStart: t.UniqueUntilStart,
	}
	w := &pb.EnqueueTask{}
	durable.Enqueue(w)
	return w
}

func taskOf(w *pb.EnqueueTask) Task {
	b := w.GetBackoff()
	return Task{
		Function: w.GetFunction(), Payload: w.GetPayload(), Key: w.GetKey(), Metadata: w.GetMetadata(), Priority: int(w.GetPriority()), MaxAttempts: int(w.GetMaxAttempts()),
		Backoff:        client.Backoff{Initial: b.GetInitial().AsDuration(), Multiplier: b.GetMultiplier(), Maximum: b.GetMaximum().AsDuration(), Jitter: b.GetJitter()},
		AttemptTimeout: w.GetAttemptTimeout().AsDuration(), TTL: w.GetTimeToLive().AsDuration(), Retention: w.GetRetention().AsDuration(),
		FailedRetention: w.GetFailedRetention().AsDuration(),
		Manual:          w.GetManual(),
		OnFinish:        client.Callback{Function: w.GetOnFinish().GetFunction(), Metadata: w.GetOnFinish().GetMetadata()},
		Unique:          w.GetUnique(), UniqueUntilStart: w.GetUniqueUntilStart(),
	}
}
