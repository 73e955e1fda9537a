package client

import (
	"context"
	"time"
)

// call is a submitted task. Client.mu guards its fields from its admission until it is
// settled; after that its caller owns them.
type call struct {
	task     Task
	number   uint64 // 0 until it is admitted
	deadline time.Time
	since    time.Time // when it began to wait for a usable stream; zero if it never waited
	sent     bool      // on an open stream; then it is not in pending
	on       *session  // that stream
	sentUpTo int64     // session.sentBytes just after this task
	refused  bool      // by a stopping balancer that has not closed the stream yet
	lingers  *lingers  // where it may still run; nil if its stream has not broken
	settled  bool
	method   *methodCall // nil unless the task is a call of Conn

	out  Outcome
	err  error
	done chan struct{}        // of Submit: holds a token once settled
	fn   func(Outcome, error) // of SubmitFunc

	watch      *watch // for the end of the context; nil if the caller waits for it
	prev, next *call  // in watch's list
}

// spare returns an empty call for Submit. SubmitFunc has a free list under Client.mu instead,
// which it locks anyway: see callbacks.spare.
func (c *Client) spare() *call {
	if k, ok := c.calls.Get().(*call); ok {
		return k
	}
	return &call{done: make(chan struct{}, 1)}
}

// begin gives a task that may be submitted again an ID if it has none, and returns the
// task's deadline; zero for none.
func (t *Task) begin(ctx context.Context) time.Time {
	if (t.Idempotent || t.Linger != 0) && t.ID == "" {
		t.ID = newID()
	}
	deadline, _ := ctx.Deadline()
	if t.Timeout > 0 {
		if end := time.Now().Add(t.Timeout); deadline.IsZero() || end.Before(deadline) {
			deadline = end
		}
	}
	return deadline
}

func (c *Client) recycle(k *call) {
	*k = call{done: k.done}
	c.calls.Put(k)
}
