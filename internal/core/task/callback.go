package task

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"strings"
	"time"

	"reparto/gen/reason"
	"reparto/internal/text/clip"
)

// Callback describes the task that is stored together with each outcome of a durable task. Like
// Durable, it must not be modified.
type Callback struct {
	Function string
	Metadata map[string]string
	// MaxAttempts and TTL are those of the callback. It has the owner, key, priority, backoff
	// and retentions of the finished task.
	MaxAttempts int
	TTL         time.Duration
	// TaskID is the ID of the callback for the latest outcome; empty before the first.
	TaskID string
}

// Limits of the metadata that a client gives a callback. With the entries below, it stays within
// the limits of any task.
const (
	MaxCallbackItems = 32
	MaxCallbackBytes = 4 << 10
)

// The metadata keys by which a callback learns the outcome. The last two are absent after a
// success.
const (
	finishedPrefix   = "finished-"
	FinishedTaskID   = finishedPrefix + "task-id"
	FinishedFunction = finishedPrefix + "function"
	FinishedState    = finishedPrefix + "state"
	FinishedReason   = finishedPrefix + "reason"
	FinishedMessage  = finishedPrefix + "message"
)

// The metadata keys by which a callback learns the Cause of a task that a dependency has ended.
const (
	FinishedCauseTaskID = finishedPrefix + "cause-task-id"
	FinishedCauseState  = finishedPrefix + "cause-state"
	FinishedCauseReason = finishedPrefix + "cause-reason"
)

// OnFinish returns the task's callback, or nil.
func (t *Task) OnFinish() *Callback {
	if t.Durable == nil {
		return nil
	}
	return t.Durable.OnFinish
}

// Check returns an *InvalidError unless a client may ask for this callback.
func (c *Callback) Check() error {
	if bad, is := errors.AsType[*InvalidError](CheckFunction(c.Function)); is {
		return &InvalidError{"on_finish.function", bad.Problem}
	}
	const field = "on_finish.metadata"
	if n := len(c.Metadata); n > MaxCallbackItems {
		return &InvalidError{field, fmt.Sprintf("has %d entries; at most %d are allowed", n, MaxCallbackItems)}
	}
	if n := MetadataBytes(c.Metadata); n > MaxCallbackBytes {
		return &InvalidError{field, fmt.Sprintf("has %d bytes; at most %d are allowed", n, MaxCallbackBytes)}
	}
	for k := range c.Metadata {
		if strings.HasPrefix(k, finishedPrefix) {
			return &InvalidError{field, fmt.Sprintf("has the key %.64q; keys that begin with %s are set by the balancer, choose another", k, finishedPrefix)}
		}
	}
	return CheckMetadata(field, c.Metadata)
}

// CallbackID returns the ID of a task's callback for one outcome, which any unique text
// identifies. For a result in the blob store, that text is its key: so the key alone shows which
// tasks may need the object. Clients can't choose such an ID.
func CallbackID(taskID, outcome string) string {
	digest := sha256.Sum256([]byte(taskID + " " + outcome))
	suffix := callbackMark + hex.EncodeToString(digest[:8])
	return taskID[:min(len(taskID), MaxIDLen-len(suffix))] + suffix
}

const callbackMark = "@finish-"

// IsCallbackID reports whether id is a result of CallbackID.
func IsCallbackID(id string) bool { return strings.Contains(id, callbackMark) }

// CallbackTask returns the queued callback of a finished task that has one, without a Seq. The
// result is its payload.
func (r *Record) CallbackTask() *Record {
	c, o := r.OnFinish(), &r.Outcome
	metadata := map[string]string{FinishedTaskID: r.ID, FinishedFunction: r.Function, FinishedState: r.State.String()}
	maps.Copy(metadata, c.Metadata)
	switch f := o.Failure; {
	case f != nil:
		metadata[FinishedReason], metadata[FinishedMessage] = clip.Valid(f.Reason, MaxFailureReason), clip.Valid(f.Message, MaxFailureMessage)
	case r.State == Cancelled:
		metadata[FinishedReason], metadata[FinishedMessage] = string(reason.TaskCancelled), "the task was cancelled"
	case r.State == Expired:
		metadata[FinishedReason], metadata[FinishedMessage] = string(reason.TaskExpired), "the task's time to live has passed"
	}
	if cause := r.Cause(); cause != nil {
		metadata[FinishedCauseTaskID], metadata[FinishedCauseState] = cause.TaskID, cause.State.String()
		metadata[FinishedCauseReason] = clip.Valid(cause.Reason, MaxFailureReason)
	}
	metadata = r.input(false).PayloadMetadata(metadata)
	size := len(o.Result)
	if o.Blob != nil {
		size = int(o.Blob.Size)
	}
	return &Record{
		Task: Task{
			ID: c.TaskID, Owner: r.Owner, Key: r.Key, Function: c.Function, Payload: o.Result, Blob: o.Blob, Metadata: metadata,
			Deadline: r.Finished.Add(c.TTL), MaxAttempts: c.MaxAttempts, Priority: r.Priority,
			Durable: &Durable{
				Backoff: r.Durable.Backoff, Retention: r.Durable.Retention, FailedRetention: r.Durable.FailedRetention,
				FailedRetentionIsMinimum: r.Durable.FailedRetentionIsMinimum, DefaultRetention: r.Durable.DefaultRetention,
				TTL: c.TTL, DefaultTTL: r.Durable.DefaultTTL || c.TTL > r.Durable.TTL,
			},
		},
		PayloadBytes: size, State: Queued, Enqueued: r.Finished, Due: r.Finished,
	}
}

// checkCallback returns an error unless the change may have its Callback.
func (c *Change) checkCallback() error {
	if r, next := c.Record, c.Callback; r == nil || !r.State.Terminal() || next.State != Queued || next.ID == "" || next.ID == r.ID {
		return errors.New("a callback must be another task, be queued, and accompany an outcome")
	}
	return nil
}
