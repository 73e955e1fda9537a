package dispatch

import (
	"context"
	"errors"

	"reparto/internal/core/task"
	"reparto/internal/engine/waits"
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

// ListedTasks returns those of the tasks that the store has, in any order and with the fields of a listing. ids must not
// contain duplicates. The error is a *StoreError.
func (d *Dispatcher) ListedTasks(ctx context.Context, ids []string) ([]task.Record, error) {
	if len(ids) == 0 {
		return nil, nil
	}
	found, err := d.lookups.GetMany(ctx, ids)
	if err != nil {
		return nil, &StoreError{err}
	}
	return found, nil
}

// StoredSaves returns the part of a task's Saves that q selects, up to any damage, and with at most so many bytes of
// values. The error is a *StoreError.
func (d *Dispatcher) StoredSaves(ctx context.Context, q task.NoteQuery, valueBytes int) (*task.Saves, error) {
	saves, err := waits.ReadOutline(ctx, holder{d}, q, valueBytes)
	if err != nil && !errors.Is(err, task.ErrDamagedNotes) { // the task fails of that, and must still be shown
		return nil, asStoreError(err)
	}
	return saves, nil
}

// StoredValues reads the values in a few notes of one task.
func (d *Dispatcher) StoredValues(ctx context.Context, q task.NoteQuery) (values task.Values, _ error) {
	notes, err := holder{d}.Notes(ctx, q)
	if err == nil {
		err = values.Add(notes[q.TaskIDs[0]])
	}
	if err != nil {
		return values, asStoreError(err)
	}
	return values, nil
}

func asStoreError(err error) error {
	if _, is := errors.AsType[*StoreError](err); is {
		return err
	}
	return &StoreError{err}
}
