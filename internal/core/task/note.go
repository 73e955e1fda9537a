package task

import "errors"

// Note is a named value that belongs to a durable task, and is deleted with it. Stores do not
// interpret it. The first letter of a name says what the note is for:
//
//	a   a dependency; see DependencyNote
type Note struct {
	Name string // ASCII, not empty
	// Body is not empty, except in a Change that deletes the note. It must not be modified.
	Body []byte
}

// NoteQuery selects the notes of some tasks, by a range of names.
type NoteQuery struct {
	TaskIDs []string // without duplicates
	// From is the lowest name, and Before is above the highest. Empty: there is no such limit.
	From, Before string
}

// Matches reports whether a name is within the range.
func (q *NoteQuery) Matches(name string) bool {
	return name >= q.From && (q.Before == "" || name < q.Before)
}

// HasNotes reports whether the task may have notes. Stores look for those of no other task.
func (t *Task) HasNotes() bool { return t.After() != nil }

// NoteBytes returns the size of all names and bodies.
func NoteBytes(notes []Note) (n int) {
	for i := range notes {
		n += len(notes[i].Name) + len(notes[i].Body)
	}
	return n
}

// checkNotes returns an error unless the change may have its Notes.
func (c *Change) checkNotes() error {
	if c.Record == nil || !c.Record.HasNotes() || c.Swap != nil {
		return errors.New("notes must accompany the record of a task that has notes, and no swap")
	}
	for i := range c.Notes {
		if c.Notes[i].Name == "" {
			return errors.New("a note has no name")
		}
	}
	return nil
}
