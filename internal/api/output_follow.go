package api

import (
	"context"
	"sync/atomic"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/loop"
)

// taskChanged receives notifications about a task while the task's output is streamed to a client. Once the task has
// ended or was deleted, the notifications may stop: a cluster need not report later changes, such as a retry.
type taskChanged struct {
	latest atomic.Pointer[task.Record] // the latest notification in which the task was still unfinished
	ended  atomic.Bool                 // the task has finished at least once, or was deleted
	ready  chan struct{}
	stop   func()
}

// Changed implements dispatch.Follower.
func (c *taskChanged) Changed(r *task.Record, _ time.Time) {
	if r.State == task.None || r.State.Terminal() {
		c.ended.Store(true)
	} else {
		c.latest.Store(r)
	}
	loop.Wake(c.ready)
}

// follow subscribes to the future changes of the task. The caller must read the task after follow returns, to see the
// changes from before the subscription.
func (o *outputStream) follow() {
	o.changed = &taskChanged{ready: make(chan struct{}, 1)}
	o.changed.stop = o.s.backend.Follow(o.changed, dispatch.Followed{IDs: []string{o.id}, Existing: true})
}

// changedTask returns the current record of the task after a change. If the task has ended and was retried since,
// changedTask subscribes again, because a subscription is reliable only until the task's end.
func (o *outputStream) changedTask(ctx context.Context) (*task.Record, error) {
	r, ended := o.changed.latest.Swap(nil), o.changed.ended.Load()
	if !ended && r != nil && r.Owner == o.owner {
		return r, nil
	}
	r, err := o.rereadTask(ctx)
	if err != nil || r.State.Terminal() || !ended {
		return r, err
	}
	o.changed.stop()
	o.follow()
	return o.rereadTask(ctx)
}

// rereadTask is like readTask, but returns errors in the form in which they are sent to the client. During the stream,
// the task may have been deleted, and a different owner may have reused its ID. rereadTask then returns "not found", so
// that the client can't see the other owner's task.
func (o *outputStream) rereadTask(ctx context.Context) (*task.Record, error) {
	r, err := o.readTask(ctx)
	if err == nil && r.Owner != o.owner {
		err = dispatch.ErrTaskNotFound
	}
	if err != nil {
		return nil, failed(ctx, o.s.log.log, err)
	}
	return r, nil
}
