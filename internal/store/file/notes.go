package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
)

// Notes returns the selected notes of each task that has some, in ascending order of their names.
// It blocks for the disk.
func (s *Store) Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error) {
	q.TaskIDs, q.FromEach = slices.Clone(q.TaskIDs), slices.Clone(q.FromEach) // they may still be read after ctx has ended
	return reading(ctx, s, func(in *instance) (map[string][]task.Note, error) {
		found := map[string][]task.Note{}
		for i, id := range q.TaskIDs {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			err := in.eachNote(id, &task.NoteQuery{From: q.FromOf(i), Before: q.Before, Bytes: q.Bytes}, func(name, body []byte) {
				found[id] = append(found[id], task.Note{Name: string(name), Body: bytes.Clone(body)})
			})
			if err != nil {
				return nil, fmt.Errorf("read the notes of task %s: %w", id, err)
			}
		}
		return found, nil
	})
}

// eachNote calls f for the notes of a task within the range of q.
func (in *instance) eachNote(id string, q *task.NoteQuery, f func(name, body []byte)) (err error) {
	prefix, end := noteRange(id)
	if q.Before != "" {
		end = appendNoteKey(nil, id, q.Before)
	}
	it, err := in.view.NewIter(&pebble.IterOptions{LowerBound: appendNoteKey(nil, id, q.From), UpperBound: end})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, it.Close()) }()
	size := 0
	for ok := it.First(); ok && !q.Full(size); ok = it.Next() {
		body, err := it.ValueAndErr()
		if err != nil {
			return err
		}
		name := it.Key()[len(prefix):]
		f(name, body)
		size += len(name) + len(body)
	}
	return it.Error()
}

func appendNoteKey(b []byte, id, name string) []byte {
	return append(append(appendKey(b, notePrefix, id), '/'), name...)
}

// noteRange returns the key range of all notes of a task.
func noteRange(id string) (from, to []byte) {
	return []byte(notePrefix + id + "/"), []byte(notePrefix + id + "0") // '0' follows '/'
}

// notes adds the changed notes of a task.
func (w *writer) notes(c *task.Change) (err error) {
	if c.New && len(c.Notes) > 0 && w.seen != nil {
		if w.linked == nil {
			w.linked = map[string][]task.Note{}
		}
		w.linked[c.Key()] = c.Notes
	}
	for _, n := range c.Notes {
		if c.New {
			if err := setEdge(c.Key(), n, w.b.set); err != nil {
				return err
			}
		}
		if w.s.key = appendNoteKey(w.s.key[:0], c.Key(), n.Name); len(n.Body) == 0 {
			err = w.b.delete(w.s.key)
		} else {
			err = w.b.set(w.s.key, n.Body)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// smallNotes is the size of bodies up to which a change with NotesOf counts like an outcome.
const smallNotes = 64

// notesAlone adds a change with NotesOf. Like a new task, it must leave room for outcomes.
func (w *writer) notesAlone(c *task.Change) error {
	var size int64
	for _, n := range c.Notes {
		size += int64(len(n.Body))
	}
	if err := w.checkSize("set of notes", int(size)); err != nil {
		return err
	}
	if b := &w.room; size > b.endings || size > smallNotes && size > b.tasks {
		return &refusal{fmt.Errorf("the disk of %s is nearly full: output must leave %d MiB free", w.s.dir, w.s.o.MinFree>>20), task.NoRoom}
	}
	if there, err := w.unfinished(c.NotesOf); err != nil || !there {
		return err
	}
	w.room.tasks, w.room.results, w.room.endings = w.room.tasks-size, w.room.results-size, w.room.endings-size
	return w.notes(c)
}

// dropNotes marks the stored notes of r for deletion. It names each, since many deleted ranges
// would slow down all reads.
func (w *writer) dropNotes(r *task.Record) error {
	if !r.HasNotes() {
		return nil
	}
	var keys [][]byte
	err := w.blocking(func() error {
		return w.in.eachNote(r.ID, &task.NoteQuery{}, func(name, body []byte) {
			keys = append(keys, appendNoteKey(nil, r.ID, string(name)))
			if e, is := (task.Note{Name: string(name), Body: body}).Edge(r.ID); is {
				keys = append(keys, edgeKey(e))
			}
		})
	})
	if pebble.IsCorruptionError(err) && !errors.Is(err, errGate) {
		return &refusal{error: fmt.Errorf("the notes of task %s can't be read: %w", r.ID, err)}
	}
	w.drop = append(w.drop, keys...)
	return err
}

// chargeNotes takes the notes of a stored task from the budget for results, or returns a refusal
// that postpones them.
func (w *writer) chargeNotes(c *task.Change) error {
	if len(c.Notes) == 0 || c.New {
		return nil
	}
	size, b := int64(task.NoteBytes(c.Notes)), &w.room
	if size > b.endings || b.results < 0 && !c.Record.State.Terminal() {
		return &refusal{fmt.Errorf("%w: %s has no room for the task's inputs, which are stored later: make room, or delete finished tasks", task.ErrDiskFull, w.s.dir), task.Postponed}
	}
	b.results, b.endings = b.results-size, b.endings-size
	return nil
}
