package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// errCutOff is the answer of a balancer whose memory may be out of date.
var errCutOff = &dispatch.StoreError{Cause: errors.New(
	"this balancer can't renew its lease in the store, so it does not know whether another one has continued its tasks; ask another balancer")}

// lease is the time for which the last beat holds.
type lease struct {
	mu    sync.Mutex
	ctx   context.Context // ends with the lease; nil before the first beat
	timer *time.Timer     // ends ctx
}

// renew makes the lease last until a time, and begins a new one if it has ended.
func (l *lease) renew(ctx context.Context, until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil && l.timer.Stop() {
		l.timer.Reset(time.Until(until))
		return
	}
	var end context.CancelFunc
	l.ctx, end = context.WithCancel(context.WithoutCancel(ctx))
	l.timer = time.AfterFunc(time.Until(until), end)
}

// stop keeps the lease from ending: a balancer that stops gives another reason.
func (l *lease) stop() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.timer.Stop()
	}
}

// WhileLeased returns a context that also ends, with a *dispatch.StoreError as its cause, once this
// balancer has not renewed its journals for a whole lease. The caller must call stop.
func (c *Cluster) WhileLeased(ctx context.Context) (_ context.Context, stop func()) {
	c.lease.mu.Lock()
	leased := c.lease.ctx
	c.lease.mu.Unlock()
	if leased == nil {
		return ctx, func() {}
	}
	ctx, end := context.WithCancelCause(ctx)
	if leased.Err() != nil {
		end(errCutOff)
	}
	forget := context.AfterFunc(leased, func() { end(errCutOff) })
	return ctx, func() {
		forget()
		end(nil)
	}
}

// CutOff reports whether beats have failed for so long that others may have adopted the tasks of
// this balancer.
func (c *Cluster) CutOff() bool { return c.BeatError() != nil }

// lastRenewal returns when the last confirmed beat began; now before the first one.
func (c *Cluster) lastRenewal() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.renewed.IsZero() {
		return time.Now()
	}
	return c.renewed
}

// doubt returns an error if the dispatcher has a task that another balancer may have continued.
// That is possible once the grace has passed. Until the lease has too, the store may dispel it.
func (b *Backend) doubt(ctx context.Context, id string) error {
	age := time.Since(b.c.lastRenewal())
	if age <= b.c.rule.grace() || !b.Holds(id) {
		return nil
	}
	if age <= b.c.opt.Lease {
		ctx, cancel := context.WithTimeout(ctx, b.c.rule.grace())
		defer cancel()
		if stored, err := b.c.store.GetMany(ctx, []string{id}); err == nil && len(stored) == 1 && !stored[0].State.Terminal() {
			return nil
		}
	}
	if !b.Holds(id) { // it has finished here meanwhile
		return nil
	}
	return errCutOff
}

// Task is that of the Dispatcher, but returns a *dispatch.StoreError in place of a state that may be
// out of date.
func (b *Backend) Task(ctx context.Context, id string) (*task.Record, error) {
	if err := b.doubt(ctx, id); err != nil {
		return nil, err
	}
	return b.Dispatcher.Task(ctx, id)
}
