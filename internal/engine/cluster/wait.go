package cluster

import (
	"context"
	"sync/atomic"

	"reparto/internal/core/task"
	"reparto/internal/engine/watch"
	"reparto/internal/wire/loop"
)

// WaitTask returns the task once it has its outcome, or in its current state when ctx
// ends. If very many calls end at the same time, an unfinished task of another balancer
// may lack what listings lack.
func (b *Backend) WaitTask(ctx context.Context, id string) (*task.Record, error) {
	var call *waitingCall
	for recalled := false; !b.Holds(id); {
		r, err := b.read(ctx, id, call != nil || recalled)
		if err != nil || r != nil && r.State.Terminal() {
			return r, err
		}
		if r != nil && !recalled {
			if recalled = true; b.recall(ctx, r) {
				continue
			}
		}
		if call == nil {
			call = &waitingCall{c: b.c, again: make(chan struct{}, 1)}
			call.last.Store(r)
			defer b.c.watcher.Subscribe(id, r, watch.Foreground, call.notify).Stop()
		}
		if !call.wait(ctx) {
			return b.lastState(ctx, id, call.last.Load())
		}
	}
	return b.waitHeld(ctx, id)
}

// waitingCall is a call of WaitTask for a task that is not in the dispatcher's memory.
type waitingCall struct {
	c     *Cluster
	again chan struct{}               // the call must read the task again
	last  atomic.Pointer[task.Record] // the unfinished task, if it was read
}

func (w *waitingCall) notify(e watch.Event) {
	if e.Unfinished() {
		if w.last.Swap(e.Record) == nil && !w.c.watcher.Foreign(e.Record) { // a cold task must be recalled
			loop.Wake(w.again)
		}
	} else if e.Kind != watch.Unreadable {
		loop.Wake(w.again)
	}
}

// wait returns true when the task may have finished, and false when ctx or the lease ends.
func (w *waitingCall) wait(ctx context.Context) bool {
	leased, stop := w.c.WhileLeased(ctx)
	defer stop()
	select {
	case <-w.again:
		return true
	case <-leased.Done():
		return false
	}
}

// lastState returns the result of a wait that has ended without an outcome. last may be nil.
func (b *Backend) lastState(ctx context.Context, id string, last *task.Record) (*task.Record, error) {
	switch r, err := b.read(context.WithoutCancel(ctx), id, false); {
	case r != nil && !r.State.Terminal() && ctx.Err() == nil: // without an error, the caller would ask again at once
		return nil, errCutOff
	case r != nil || err != nil:
		return r, err
	case ctx.Err() == nil || b.c.CutOff(): // the lease has ended the wait, or last may be old
		return nil, errCutOff
	case last == nil:
		return nil, ctx.Err()
	}
	return last, nil
}

// waitHeld waits for a task of this balancer, but not beyond the lease.
func (b *Backend) waitHeld(ctx context.Context, id string) (*task.Record, error) {
	leased, stop := b.c.WhileLeased(ctx)
	defer stop()
	r, err := b.Dispatcher.WaitTask(leased, id)
	if err != nil || r.State.Terminal() {
		return r, err
	}
	if ctx.Err() == nil && leased.Err() != nil {
		return nil, errCutOff
	}
	if ctx.Err() == nil && b.c.isElsewhere(r) {
		return b.WaitTask(ctx, id)
	}
	if err := b.doubt(context.WithoutCancel(ctx), id); err != nil {
		return nil, err
	}
	return r, nil
}

// recall brings a cold task of this balancer into memory, and reports whether it is there.
func (b *Backend) recall(ctx context.Context, r *task.Record) bool {
	if held, _ := b.c.journalState(r.Journal.ID); held {
		b.Recall(ctx, r.ID)
	}
	return b.Holds(r.ID)
}

// read reads an awaited task. If maxReads calls are reading, it waits for one of them if
// must is true, and returns nil otherwise.
func (b *Backend) read(ctx context.Context, id string, must bool) (*task.Record, error) {
	select {
	case b.c.reads <- struct{}{}:
	default:
		if !must {
			return nil, nil
		}
		select {
		case b.c.reads <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	defer func() { <-b.c.reads }()
	return b.Task(ctx, id)
}

// maxReads is how many awaited tasks are read at a time. Thousands of calls may return
// together, and would all exceed the time limit of the store.
const maxReads = 64
