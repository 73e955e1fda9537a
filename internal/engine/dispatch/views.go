package dispatch

import (
	"context"

	"reparto/internal/core/task"
)

// Previews returns the beginnings of the payloads of stored tasks. The error is a *StoreError.
func (d *Dispatcher) Previews(ctx context.Context, ids []string) (map[string][]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, d.opt.StoreLimit)
	defer cancel()
	found, err := d.opt.Store.Previews(ctx, ids)
	if err != nil {
		return nil, &StoreError{err}
	}
	return found, nil
}

// StoredSaves returns the part of a task's Saves that q selects. The error is a *StoreError.
func (d *Dispatcher) StoredSaves(ctx context.Context, q task.NoteQuery) (*task.Saves, error) {
	notes, err := (holder{d}).Notes(ctx, q)
	if err != nil {
		return nil, err
	}
	saves, err := task.ParseSaves(notes[q.TaskIDs[0]])
	if err != nil {
		return nil, &StoreError{err}
	}
	return saves, nil
}
