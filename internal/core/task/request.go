package task

// RequestTraits is a set of facts about a task that is an HTTP request for a worker's server.
type RequestTraits uint8

const (
	// Tagged means that the request belongs to a session of one server. Only that server's worker may run the task, as
	// long as the worker exists; see Task.WorkerTag. Such a task is not durable, and runs at most once.
	Tagged RequestTraits = 1 << iota
	// StaysOpen means that the request waits for events, as a WebSocket does. It may occupy its slot for as long as its
	// caller stays. That only explains why other requests wait.
	StaysOpen
)

// WorkerTagKey is the metadata key that has the tag of a Tagged task. The tag has no field, which would make every task
// larger.
const WorkerTagKey = "http:session-tag"

// Has reports whether r has a trait.
func (r RequestTraits) Has(trait RequestTraits) bool { return r&trait != 0 }

// WorkerTag returns the tag of the only worker that may run the task, or "" if any worker may.
func (t *Task) WorkerTag() string {
	if !t.Request.Has(Tagged) {
		return ""
	}
	return t.Metadata[WorkerTagKey]
}

// Untag lets any worker run the task.
func (t *Task) Untag() { t.Request &^= Tagged }
