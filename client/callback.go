package client

import (
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
)

// Callback is a task that the balancer enqueues when a durable task gets its outcome, whichever
// that is. Both are stored in one write, so each outcome has exactly one callback, even after a
// crash. Like any task, a callback may run more than once.
//
// Its payload is the result, and empty if there is none. The balancer adds the metadata
// "finished-task-id", "finished-function" and "finished-state"; unless that state is SUCCEEDED,
// also "finished-reason" and "finished-message". docs/guides/callbacks.md has its other settings.
type Callback struct {
	// Function runs the callback. The caller must have the right to submit tasks for it.
	Function string `json:"function"`
	// Metadata has at most 32 entries and 4 KiB. No key may begin with "finished-".
	Metadata map[string]string `json:"metadata"`
}

// check refuses text that gRPC can't send, which would fail the other tasks of a request.
func (c Callback) check(taskID string) error {
	if c.Function == "" && len(c.Metadata) == 0 {
		return nil
	}
	t := Task{ID: taskID, Function: c.Function}
	if t.check() != nil {
		return t.invalid(reason.OnFinishFunction, "the callback's function is not UTF-8")
	}
	if t.Metadata = c.Metadata; t.check() != nil {
		return t.invalid(reason.OnFinishMetadata, "the callback's metadata is not UTF-8")
	}
	return nil
}

func callbackOf(c *pb.Callback) Callback {
	return Callback{Function: c.GetFunction(), Metadata: c.GetMetadata()}
}
