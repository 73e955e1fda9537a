package cluster

import (
	"context"
	"maps"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/engine/mail"
)

// Mail is addressed to a journal, but a task may leave its journal in a merge. A message that must not be lost, such as
// a cancel, still reaches the task:
//
//   - The sender reads the task again after the message is stored. If the task has moved, the old journal may be gone
//     with its mail, so the sender writes to the new one too.
//   - If the task has not moved by then, the old journal has the message, and is not dropped before that is handled.
//     Its holder passes the message on to where the task is.

// taskLetter is a message for the balancer that holds a task. Handling it twice must do no harm.
type taskLetter struct {
	taskID  string
	journal uint32 // of the task, when it was last read
	body    message
}

// sendAbout stores the letters, and returns nil once each is sure to reach its task, or the task has finished.
func (c *Cluster) sendAbout(ctx context.Context, kind task.MessageKind, letters []taskLetter) (err error) {
	for len(letters) > 0 {
		addressed := make([]mail.Letter, len(letters))
		for i, l := range letters {
			addressed[i] = mail.Letter{To: l.journal, Body: l.body}
		}
		if err := c.mail.Send(ctx, kind, addressed...); err != nil {
			return err
		}
		if letters, err = c.readdress(ctx, letters); err != nil {
			return err
		}
	}
	return nil
}

// readdress returns the letters whose tasks have moved, with their new journals.
func (c *Cluster) readdress(ctx context.Context, letters []taskLetter) (moved []taskLetter, _ error) {
	byTask := map[string][]taskLetter{}
	for _, l := range letters {
		byTask[l.taskID] = append(byTask[l.taskID], l)
	}
	records, err := c.store.GetMany(ctx, slices.Sorted(maps.Keys(byTask)))
	if err != nil {
		return nil, err
	}
	for i := range records {
		r := &records[i]
		for _, l := range byTask[r.ID] {
			if hasLeft(r, l.journal) {
				l.journal = r.Journal.ID
				moved = append(moved, l)
			}
		}
	}
	return moved, nil
}

// hasLeft reports whether a stored task is unfinished in another journal than the given one.
func hasLeft(r *task.Record, journal uint32) bool {
	return !r.State.Terminal() && r.Journal.ID != 0 && r.Journal.ID != journal
}
