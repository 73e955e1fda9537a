package client

import (
	"time"
	"unicode/utf8"
	"uuid"

	"reparto/gen/reason"

	"google.golang.org/grpc/codes"
)

// Task is a task to submit.
type Task struct {
	// Function names the kind of work, [A-Za-z0-9._/-]{1,128}. Names that begin
	// with _ are reserved for the balancer.
	Function string
	// Payload is the input, at most the balancer's limit (3 MiB by default). Don't change
	// it before the outcome arrives.
	Payload []byte
	// ID is an idempotency key, [A-Za-z0-9._:@-]{1,128}: if a task with the same ID and
	// content is in flight, or finished less than a minute ago, this call gets that
	// task's outcome. Empty: the balancer makes an ID.
	ID string
	// Metadata is passed to the worker: at most 64 entries and 16 KiB.
	Metadata map[string]string
	// Timeout is how long the task may take in total; an earlier deadline of the context
	// applies instead. 0: the balancer's default (5 minutes); otherwise 1 ms to 24 h.
	Timeout time.Duration
	// AttemptTimeout is how long one attempt may take. 0: the function's default, or no separate
	// limit.
	AttemptTimeout time.Duration
	// MaxAttempts is how many attempts may fail and ask for a retry before the task
	// fails. 0: the function's default, or the balancer's (3); at most 100.
	MaxAttempts int
	// Priority is 1 (urgent) to 5 (idle); more urgent tasks run first. 0: 3.
	Priority int
	// Key is the tenant, user or account that the task is for: at most 128 bytes, without
	// control characters. Keys take turns, and a function may have limits per key. Tasks
	// without a key count as one more key.
	Key string
	// FailFast rejects the task if no worker offers the function. Otherwise the task
	// waits for one.
	FailFast bool
	// Idempotent means that the task may safely run twice. If a connection breaks while
	// the task is in flight, the Client submits it again under the same ID. If ID is
	// empty, the Client makes a UUIDv7.
	Idempotent bool
	// Linger is how long the task goes on after the connection has broken, at most 1 minute
	// by default. If the Client finds the same balancer again within that time, it gets the
	// outcome, and the task does not run twice. After that, or if the balancer has
	// restarted, Idempotent decides. If ID is empty, the Client makes a UUIDv7. A task whose
	// context ends is cancelled at once.
	Linger time.Duration
}

// check rejects tasks that would break the stream, which all calls share. The balancer
// checks the rest.
func (t *Task) check() error {
	switch {
	case !utf8.ValidString(t.Function):
		return t.invalid(reason.Function, "the function is not UTF-8")
	case !utf8.ValidString(t.ID):
		return t.invalid(reason.TaskID, "the task's id is not UTF-8")
	case t.Key != "" && !utf8.ValidString(t.Key):
		return t.invalid(reason.Key, "the key is not UTF-8")
	}
	if len(t.Metadata) == 0 { // faster than ranging over an empty map
		return nil
	}
	for k, v := range t.Metadata {
		if !utf8.ValidString(k) || !utf8.ValidString(v) {
			return t.invalid(reason.Metadata, "the metadata are not UTF-8")
		}
	}
	return nil
}

func (t *Task) invalid(why reason.Reason, message string) error {
	return &Error{Code: codes.InvalidArgument, Reason: string(why), Message: message, TaskID: t.ID}
}

// size returns an upper bound of the task's size in a frame.
func (t *Task) size() int64 {
	n := taskOverhead + len(t.Payload) + len(t.Function) + len(t.ID) + len(t.Key)
	if len(t.Metadata) > 0 { // ranging over an empty map costs time too
		for key, v := range t.Metadata {
			n += len(key) + len(v) + entryOverhead
		}
	}
	return int64(n)
}

// Outcome is the result of a task that succeeded.
type Outcome struct {
	TaskID string
	// Result is the output; the caller may keep and change it.
	Result []byte
	// Attempt is the number of the attempt that succeeded, from 1.
	Attempt  int
	WorkerID string
}

// newID makes a UUIDv7.
func newID() string { return uuid.NewV7().String() }
