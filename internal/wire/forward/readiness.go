package forward

import (
	"context"
	"sync"
)

// Readiness says whether a worker's server takes requests. The worker's sessions pause while it does not. The zero
// value is ready. It may be used concurrently.
type Readiness struct {
	mu      sync.Mutex
	paused  bool
	changed chan struct{} // nil until Paused is called
}

// SetPaused reports whether that is a change.
func (r *Readiness) SetPaused(paused bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.paused == paused {
		return false
	}
	if r.changed != nil {
		close(r.changed)
	}
	r.paused, r.changed = paused, nil
	return true
}

// Paused also returns a channel that is closed at the next change. A nil *Readiness is never paused.
func (r *Readiness) Paused() (paused bool, changed <-chan struct{}) {
	if r == nil {
		return false, nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.changed == nil {
		r.changed = make(chan struct{})
	}
	return r.paused, r.changed
}

type readinessKey struct{}

// WithReadiness returns a context for worker.Run, by which the worker's sessions follow r.
func WithReadiness(ctx context.Context, r *Readiness) context.Context {
	return context.WithValue(ctx, readinessKey{}, r)
}

// ReadinessOf returns the argument of WithReadiness, or nil.
func ReadinessOf(ctx context.Context) *Readiness {
	r, _ := ctx.Value(readinessKey{}).(*Readiness)
	return r
}
