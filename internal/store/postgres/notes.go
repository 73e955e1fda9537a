package postgres

import (
	"context"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres/pgnotes"
)

// Notes returns the selected notes of each task that has some, in ascending order of their names.
func (s *Store) Notes(ctx context.Context, q task.NoteQuery) (found map[string][]task.Note, err error) {
	ctx, end, err := s.begin(ctx)
	if err != nil {
		return nil, err
	}
	defer end()
	err = retryBroken(ctx, s.reads, func() (err error) {
		found, err = pgnotes.Read(ctx, s.reads, q)
		return err
	})
	return found, s.explain(ctx, "read notes", err)
}

var noNotes = task.Verdict{Code: task.Refused, Reason: `the tables are too old for output, and for tasks that wait for other tasks: run "client store migrate"`}

// HasNotes reports whether the tables can store notes. It does not block.
func (s *Store) HasNotes() bool { return s.upgraded.Load() }

// notesOf collects the tasks with notes in these columns; see pgnotes.Write.Add.
func (s *Store) notesOf(unsure bool, all ...*columns) (w pgnotes.Write) {
	for _, c := range all {
		for _, e := range c.entries {
			if e.change.Record.HasNotes() && s.HasNotes() {
				w.Add(&e.change, e.record, unsure)
			}
		}
	}
	return w
}
