package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/home"
	"reparto/internal/engine/mail"
)

// Backend serves clients like a Dispatcher, and also for the tasks of other balancers. Calls that it
// does not override go to the Router, or through that to the Dispatcher.
type Backend struct {
	*home.Router
	c *Cluster
}

// CancelTask cancels a task at the balancer that holds it, and returns it with its
// outcome. It returns a *dispatch.StoreError if that balancer does not answer in time.
// The task is then cancelled later, unless it finishes before.
func (b *Backend) CancelTask(ctx context.Context, id string) (*task.Record, error) {
	r, err := b.Dispatcher.CancelTask(ctx, id)
	if err != nil || r.State.Terminal() {
		return r, err
	}
	if err := b.c.sendCancel(ctx, r); err != nil {
		return nil, &dispatch.StoreError{Cause: err}
	}
	limited, cancel := b.c.mail.Limit.Begin(ctx)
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
	return nil, b.HolderUnavailable(fmt.Errorf("balancer %s holds the task and has not confirmed within %v that it is cancelled; ask again", holder, b.c.opt.AnswerLimit))
}

// sendCancel stores a message that makes the holder of an unfinished task cancel it.
func (c *Cluster) sendCancel(ctx context.Context, r *task.Record) error {
	return c.sendAbout(ctx, mail.CancelTask, []taskLetter{{taskID: r.ID, journal: r.Journal.ID, body: message{ID: r.ID}}})
}

func (c *Cluster) cancelForPeer(ctx context.Context, journal uint32, m *message) error {
	r, err := c.local.CancelTask(ctx, m.ID)
	switch {
	case errors.Is(err, dispatch.ErrTaskNotFound):
		return nil
	case err == nil && (c.isElsewhere(r) || hasLeft(r, journal)): // this balancer may have yet to load the new journal
		return c.sendCancel(ctx, r)
	}
	return err
}

// isElsewhere reports whether a stored task is unfinished in a journal of another balancer, as after
// its home was handed over.
func (c *Cluster) isElsewhere(r *task.Record) bool {
	held, _ := c.journalState(r.Journal.ID)
	return !r.State.Terminal() && !held && !c.local.HoldsStored(r.ID)
}

// holderName returns the name of the balancer that holds a journal, for messages.
func (c *Cluster) holderName(journal uint32) string {
	j := c.holder(journal)
	return cmp.Or(j.HolderName, j.Name, fmt.Sprintf("of journal %d", journal))
}
