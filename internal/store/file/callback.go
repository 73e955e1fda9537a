package file

import (
	"errors"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// withCallback adds an outcome and its callback to the same batch, which is atomic. Like the
// outcome, the callback is written even if the disk has no room for new tasks.
func (w *writer) withCallback(c *task.Change) error {
	callback := &task.Change{Record: c.Callback, New: true}
	w.s.value = record.Append(w.s.value[:0], c.Callback, false)
	if err := w.checkSizes(callback); err != nil {
		return err
	}
	if err := w.record(c); err != nil {
		return err
	}
	// Nothing may refuse the change from here on: a damaged task of that ID is overwritten.
	forget := &task.Change{Forget: c.Callback.ID}
	if m, _ := w.markOf(forget.Forget); m != nil { // the change meets any error again
		forget.Unfinished, forget.Seq = true, m.seq
	}
	if err := w.change(forget); err != nil && !errors.As(err, new(*refusal)) {
		return err
	}
	return w.addCallback(c.Callback)
}

func (w *writer) addCallback(r *task.Record) error {
	delete(w.forgotten, r.ID)
	w.note(r.ID, nil, nil)
	if err := w.index(r, task.None, true); err != nil {
		return err
	}
	w.s.key, w.s.value = appendKey(w.s.key[:0], unfinishedPrefix, r.ID), record.Append(w.s.value[:0], r, false)
	if err := w.b.set(w.s.key, w.s.value); err != nil {
		return err
	}
	w.s.key, w.s.value = appendKey(w.s.key[:0], contentPrefix, r.ID), record.AppendContent(w.s.value[:0], &r.Task)
	return w.setBody(w.s.key, w.s.value)
}
