package waits

import (
	"context"

	"reparto/internal/core/task"
)

// outlineBytes is how much of a task's notes ReadOutline reads at a time.
const outlineBytes = 1 << 20

// NoteReader is the part of a Reader that ReadOutline needs.
type NoteReader interface {
	Notes(ctx context.Context, q task.NoteQuery) (map[string][]task.Note, error)
}

// ReadOutline reads the task.Saves that q selects of one task, in bounded memory: it keeps only so many bytes of
// their values; see task.Saves.DropValues. With task.ErrDamagedNotes, it returns the steps before the damage.
func ReadOutline(ctx context.Context, from NoteReader, q task.NoteQuery, keep int) (*task.Saves, error) {
	saves := &task.Saves{}
	for q.Bytes = outlineBytes; ; {
		found, err := from.Notes(ctx, q)
		if err != nil {
			return nil, err
		}
		notes := found[q.TaskIDs[0]]
		if err := saves.Add(notes); err != nil {
			return &task.Saves{Steps: saves.Steps}, err
		}
		saves.DropValues(keep)
		if !q.Full(task.NoteBytes(notes)) {
			return saves, nil
		}
		q.From = notes[len(notes)-1].Name + "0" // the names of a kind have one length
	}
}
