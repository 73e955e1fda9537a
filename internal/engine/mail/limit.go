package mail

import (
	"context"
	"sync/atomic"
	"time"
)

// AnswerLimit limits how long a call waits for the holder of a node journal. The limit does not run while a journal is
// reserved, so that a call outlasts the restart of a balancer. All methods may be called concurrently.
type AnswerLimit struct {
	// Usual is the limit while no journal is reserved. Extra is how much longer a call may wait otherwise.
	Usual, Extra time.Duration

	pausedUntil atomic.Pointer[time.Time] // nil before the first pause
}

// PauseUntil makes the limit of all calls, present and future, count from a time.
func (l *AnswerLimit) PauseUntil(t time.Time) { l.pausedUntil.Store(&t) }

// Begin returns a context that ends at the limit, with the cause context.DeadlineExceeded. The caller must call cancel.
func (l *AnswerLimit) Begin(ctx context.Context) (_ context.Context, cancel func()) {
	ctx, endLongest := context.WithTimeout(ctx, l.Usual+l.Extra)
	ctx, end := context.WithCancelCause(ctx)
	var timer atomic.Pointer[time.Timer]
	var check func()
	check = func() {
		left := l.leftAfterPause()
		if left <= 0 || ctx.Err() != nil {
			end(context.DeadlineExceeded)
			return
		}
		timer.Store(time.AfterFunc(left, check))
	}
	timer.Store(time.AfterFunc(l.Usual, check))
	return ctx, func() {
		timer.Load().Stop()
		endLongest()
	}
}

// leftAfterPause returns how much is left of a limit that began at the end of the last pause.
func (l *AnswerLimit) leftAfterPause() time.Duration {
	until := l.pausedUntil.Load()
	if until == nil {
		return 0
	}
	return time.Until(until.Add(l.Usual))
}
