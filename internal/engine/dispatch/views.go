package dispatch

import (
	"context"
	"errors"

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

// StoredSaves returns the part of a task's Saves that q selects, up to any damage. The error is a *StoreError.
func (d *Dispatcher) StoredSaves(ctx context.Context, q task.NoteQuery) (*task.Saves, error) {
	saves, err := (holder{d}).saves(ctx, q)
	if errors.Is(err, task.ErrDamagedNotes) { // the task fails of that, and must still be shown
		return saves, nil
	}
	if _, wrapped := errors.AsType[*StoreError](err); err != nil && !wrapped {
		return nil, &StoreError{err}
	}
	return saves, err
}
