package dispatch

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/remedy"
)

// writeLimit is the time limit of one write to the store. On an overloaded processor, a large write could exceed any
// fixed limit, and so could each retry of the write. So the limit restarts whenever the store reports progress.
type writeLimit struct {
	span     time.Duration    // Options.StoreLimit
	progress func() time.Time // Options.StoreProgress
}

// start returns the context for a write. When the limit has passed, the context ends with the cause
// context.DeadlineExceeded. Call the timer's stop after the write.
func (l writeLimit) start(ctx context.Context) (context.Context, *writeTimer) {
	w := &writeTimer{limit: l}
	if l.progress == nil {
		ctx, w.cancelFixed = context.WithTimeout(ctx, l.span)
		return ctx, w
	}
	ctx, w.cancel = context.WithCancelCause(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer = time.AfterFunc(l.span, w.check)
	return ctx, w
}

// explain returns the error of a write whose context came from start. It names the limit if that has ended the write.
func (l writeLimit) explain(ctx context.Context, err error) error {
	if err == nil || errors.Is(err, task.ErrFenced) || !errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return err
	}
	return &lateWriteError{l.span}
}

// lateWriteError means that a write has reached its time limit. It may have been stored all the same.
type lateWriteError struct{ limit time.Duration }

func (e *lateWriteError) Error() string {
	return remedy.Fit(fmt.Sprintf("a write has taken longer than %v (--store-limit)", e.limit))
}

func (e *lateWriteError) Unwrap() error { return context.DeadlineExceeded }

// writeTimer applies a writeLimit to one write.
type writeTimer struct {
	limit writeLimit
	// cancelFixed is set if the store never reports progress, so that the write has a fixed deadline. If the store does
	// report progress, `cancel` and `timer` are set instead.
	cancelFixed context.CancelFunc
	cancel      context.CancelCauseFunc

	mu    sync.Mutex
	timer *time.Timer // nil after stop
}

func (w *writeTimer) check() {
	w.mu.Lock()
	defer w.mu.Unlock()
	left := time.Until(w.limit.progress().Add(w.limit.span))
	if left > 0 && w.timer != nil {
		w.timer.Reset(left)
	} else {
		w.cancel(context.DeadlineExceeded)
	}
}

func (w *writeTimer) stop() {
	if w.cancelFixed != nil {
		w.cancelFixed()
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.timer.Stop()
	w.timer = nil
	w.cancel(nil)
}
