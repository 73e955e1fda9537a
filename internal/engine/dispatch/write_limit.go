package dispatch

import (
	"context"
	"sync"
	"time"
)

// writeLimit is the time limit of one write to the store. A large write on a starved processor may need any time, and
// would need it again at each repeat. So the limit starts anew whenever the store reports progress.
type writeLimit struct {
	span     time.Duration    // Options.StoreLimit
	progress func() time.Time // Options.StoreProgress
}

// start returns the context of a write. When the limit has passed, it ends with the cause context.DeadlineExceeded.
func (l writeLimit) start(ctx context.Context) (context.Context, context.CancelFunc) {
	if l.progress == nil {
		return context.WithTimeout(ctx, l.span)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var mu sync.Mutex // guards timer
	var timer *time.Timer
	mu.Lock()
	defer mu.Unlock()
	timer = time.AfterFunc(l.span, func() {
		mu.Lock()
		defer mu.Unlock()
		left := time.Until(l.progress().Add(l.span))
		if left > 0 && ctx.Err() == nil {
			timer.Reset(left)
		} else {
			cancel(context.DeadlineExceeded)
		}
	})
	return ctx, func() {
		mu.Lock()
		defer mu.Unlock()
		timer.Stop()
		cancel(nil)
	}
}
