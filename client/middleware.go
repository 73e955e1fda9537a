package client

import (
	"context"
	"maps"
)

// Outgoing is what middleware can change of a task before the Client sends it.
type Outgoing struct {
	// Function is for information: a change has no effect.
	Function string
	Key      string
	Priority int
	// Metadata is a copy of the task's, and never nil.
	Metadata map[string]string
}

// WithMiddleware adds a function that is called once for each submitted or enqueued task, with the
// context of its call, for example to add a tenant or a request ID. Several are called in the order
// of the options. They may be called concurrently.
//
// Key and metadata are part of a task's content: a call that is repeated with the same ID must get
// the same values, or it fails with TASK_ID_CONFLICT.
func WithMiddleware(m func(ctx context.Context, t *Outgoing)) Option {
	return func(c *options) {
		if m != nil {
			c.middleware = append(c.middleware, m)
		}
	}
}

func (o *options) outgoing(ctx context.Context, t Outgoing) (key string, priority int, metadata map[string]string) {
	if t.Metadata = maps.Clone(t.Metadata); t.Metadata == nil {
		t.Metadata = map[string]string{}
	}
	for _, m := range o.middleware {
		m(ctx, &t)
	}
	return t.Key, t.Priority, t.Metadata
}

// prepare applies the middleware to a task.
func (o *options) prepare(ctx context.Context, t *Task) {
	if len(o.middleware) > 0 {
		t.Key, t.Priority, t.Metadata = o.outgoing(ctx, Outgoing{t.Function, t.Key, t.Priority, t.Metadata})
	}
}

// prepared returns a durable task after the middleware. t may be the caller's, and is not changed.
func (o *options) prepared(ctx context.Context, t *DurableTask) *DurableTask {
	if len(o.middleware) == 0 || ctx.Value(preparedKey{}) != nil {
		return t
	}
	own := *t
	own.Key, own.Priority, own.Metadata = o.outgoing(ctx, Outgoing{t.Function, t.Key, t.Priority, t.Metadata})
	return &own
}

// Prepare returns a task after the Client's middleware, for calls that have no Client, such as OutboxRow. t is not
// changed.
func (c *Client) Prepare(ctx context.Context, t DurableTask) DurableTask {
	return *c.opt.prepared(ctx, &t)
}

type preparedKey struct{}

// Prepared returns a context for enqueuing tasks that come from Prepare: middleware is not applied to them again.
func Prepared(ctx context.Context) context.Context {
	return context.WithValue(ctx, preparedKey{}, true)
}
