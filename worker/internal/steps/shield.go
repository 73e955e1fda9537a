package steps

import (
	"context"
	"errors"
	"time"
)

// grace is how long a step may go on after a sibling has failed. Without a limit, one that ends only with its
// context would hold up the handler for good.
const grace = 10 * time.Second

// shielded is a context that ends with its parent, but perhaps later.
type shielded struct {
	context.Context
	done chan struct{}
}

func (s *shielded) Done() <-chan struct{} { return s.done }

func (s *shielded) Err() error {
	select {
	case <-s.done:
		return s.Context.Err()
	default:
		return nil
	}
}

// shield returns the context for the function of a step. If ctx is cancelled with the failure of another call, as an
// errgroup does, it ends only after grace, or with its deadline, the attempt or release.
func (r *Run) shield(ctx context.Context) (_ context.Context, release func()) {
	if ctx.Done() == r.host.Attempt.Done() {
		return ctx, func() {}
	}
	s := &shielded{ctx, make(chan struct{})}
	running, release := context.WithCancel(r.host.Attempt)
	context.AfterFunc(ctx, func() {
		defer close(s.done)
		if running.Err() != nil || !r.cancelledBySibling(ctx) {
			return
		}
		left := grace
		if deadline, ok := ctx.Deadline(); ok {
			left = min(left, time.Until(deadline))
		}
		select {
		case <-time.After(left):
		case <-running.Done():
		}
	})
	return s, release
}

func (r *Run) cancelledBySibling(ctx context.Context) bool {
	cause := context.Cause(ctx)
	if cause == ctx.Err() || !errors.Is(ctx.Err(), context.Canceled) { //nolint:errorlint // it has no cause of its own
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.unreadable != nil || r.failures.isCause(cause)
}
