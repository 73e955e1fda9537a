package dispatch

import (
	"context"
	"errors"
	"slices"

	"reparto/internal/core/task"
)

// These limits bound how much History reads to plan the retry of a workflow: the number of descendant tasks, and the
// total number of saved steps, signals and step failures. If descendants remain unread, the plan is marked Incomplete.
const (
	maxHistoryTasks = 200
	maxHistoryNames = 2 * task.MaxSteps
)

// History reads the saved steps, step failures and descendants of a finished task, which are needed to plan its retry.
// The error is a *StoreError or ErrDamaged.
func (d *Dispatcher) History(ctx context.Context, r *task.Record, limits task.RetryLimits) (*task.History, error) {
	h := &task.History{Record: r, Limits: limits}
	reader := historyReader{holder: holder{d}}
	err := reader.read(ctx, h)
	for i := 0; err == nil && i < min(len(reader.queue), maxHistoryTasks) && reader.names < maxHistoryNames; i++ {
		err = reader.readChild(ctx, reader.queue[i])
	}
	if err != nil && !errors.Is(err, ErrDamaged) {
		return nil, asStoreError(err)
	}
	return h, err
}

// historyReader reads the saved steps of a workflow run and of its descendant tasks, breadth first.
type historyReader struct {
	holder
	// queue lists the descendants whose saved steps must be read to plan the retry. `names` counts the steps, signals
	// and step failures that were read so far.
	queue []*task.History
	names int
}

func (r *historyReader) read(ctx context.Context, h *task.History) (err error) {
	h.Saves, h.Failed, err = r.readNames(ctx, h.Record)
	if err != nil {
		return err
	}
	r.names += len(h.Saves.Steps) + len(h.Saves.Signals) + len(h.Failed)
	h.Children = map[string]*task.History{}
	for ids := range slices.Chunk(h.Saves.UnsuccessfulChildren(), lookStep) {
		seen, err := r.Look(ctx, ids)
		if err != nil {
			return err
		}
		for i, s := range seen {
			if s.Exists {
				h.Children[ids[i]] = r.newChild(s.Stored, h.Limits)
			}
		}
	}
	return nil
}

// newChild returns the History of a child task. If the child's saved steps are needed to plan the parent's retry, it
// queues the child for reading. `listed` is the child's stored record, or nil if the child is unfinished and in memory.
func (r *historyReader) newChild(listed *task.Record, limits task.RetryLimits) *task.History {
	c := &task.History{Record: listed, Limits: limits}
	switch {
	case listed == nil:
		c.Record = &task.Record{State: task.Running}
	case !task.RetryableStates.Has(listed.State):
	case listed.LastAttempt().Number == 0, listed.State == task.Failed && !listed.HasNotes():
		c.Saves = &task.Saves{}
	default:
		r.queue = append(r.queue, c)
	}
	return c
}

// readChild reads the record and the saved steps of a child task into c. It skips a child whose saved steps are
// damaged, or that was deleted or retried meanwhile.
func (r *historyReader) readChild(ctx context.Context, c *task.History) error {
	whole, err := r.d.loadRecord(ctx, c.ID)
	if err != nil || whole == nil || !whole.State.Terminal() {
		return err
	}
	c.Record = whole.Clone()
	c.Payload, c.Attempts = nil, slices.Clone(c.Attempts[max(len(c.Attempts)-1, 0):])
	if err := r.read(ctx, c); !errors.Is(err, ErrDamaged) {
		return err
	}
	return nil
}
