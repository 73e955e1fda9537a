package cluster

import (
	"cmp"
	"context"
	"fmt"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// Backend serves clients like the Dispatcher that it embeds, and also for the tasks of
// other balancers.
type Backend struct {
	*dispatch.Dispatcher
	c *Cluster
}

// WaitTask returns the task once it has its outcome, or in its current state when ctx
// ends. If very many calls end at the same time, an unfinished task of another balancer
// may lack what listings lack.
func (b *Backend) WaitTask(ctx context.Context, id string) (*task.Record, error) {
	for first := true; ; first = false {
		if b.Holds(id) {
			return b.waitHeld(ctx, id)
		}
		r, err := b.read(ctx, id, !first)
		if err != nil || r != nil && r.State.Terminal() {
			return r, err
		}
		if first && r != nil && b.recall(ctx, r) {
			continue
		}
		// A holder that has reported a task without an outcome is not asked again.
		leased, stop := b.c.WhileLeased(ctx)
		last, again := b.c.waits.wait(leased, id, r, first)
		stop()
		if again {
			continue
		}
		if r, err = b.read(context.WithoutCancel(ctx), id, false); r == nil && err == nil {
			if ctx.Err() == nil || b.c.CutOff() { // the lease has ended the wait, or last may be old
				return nil, errCutOff
			}
			r = last
		}
		if r == nil && err == nil {
			err = ctx.Err()
		}
		return r, err
	}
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
	case b.c.waits.reads <- struct{}{}:
	default:
		if !must {
			return nil, nil
		}
		select {
		case b.c.waits.reads <- struct{}{}:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	defer func() { <-b.c.waits.reads }()
	return b.Task(ctx, id)
}

// maxReads is how many awaited tasks are read at a time. Thousands of calls may return
// together, and would all exceed the time limit of the store.
const maxReads = 64

// CancelTask cancels a task at the balancer that holds it, and returns it with its
// outcome. It returns a *dispatch.StoreError if that balancer does not answer in time.
// The task is then cancelled later, unless it finishes before.
func (b *Backend) CancelTask(ctx context.Context, id string) (*task.Record, error) {
	r, err := b.Dispatcher.CancelTask(ctx, id)
	if err != nil || r.State.Terminal() {
		return r, err
	}
	if err := b.c.send(ctx, r.Journal.ID, cancelTask, message{ID: id}); err != nil {
		return nil, &dispatch.StoreError{Cause: err}
	}
	limited, cancel := context.WithTimeout(ctx, b.c.opt.AnswerLimit)
	defer cancel()
	holder := b.c.holderName(r.Journal.ID)
	r, err = b.WaitTask(limited, id)
	switch {
	case err == nil && r.State.Terminal():
		return r, nil
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case err != nil && limited.Err() == nil:
		return nil, err
	}
	return nil, &dispatch.StoreError{Cause: fmt.Errorf("balancer %s holds the task and has not confirmed within %v that it is cancelled; ask again", holder, b.c.opt.AnswerLimit)}
}

// holderName returns the name of the balancer that holds a journal, for messages.
func (c *Cluster) holderName(journal uint32) string {
	j := c.holder(journal)
	return cmp.Or(j.HolderName, j.Name, fmt.Sprintf("of journal %d", journal))
}
