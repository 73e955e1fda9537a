package task

import "errors"

// Note is a named value that belongs to a durable task, and is deleted with it. Stores do not
// interpret it. The first letter of a name says what the note is for:
//
//	a   a dependency; see DependencyNote
//	b   the payload of a later Life
//	c   the outcome of a child; see Saves
//	d   a step, a sleep or the start of a child
//	e   the children for which the task is suspended
//	f   the names of the signals for which it is suspended
//	g   its DeletedSignals
//	i   a signal in its inbox
//	j   a record of the run's journal; see RunJournal
//	k   an event of the FailureLog
//	o   items of the output; see package output
//	p   the latest progress
type Note struct {
	Name string // ASCII, not empty
	// Body is not empty, except in a Change that deletes the note. It must not be modified.
	Body []byte
}

// MovedNoteBytes is how much of a task's stored notes a store may move when the task ends or is retried.
const MovedNoteBytes = 16 << 10

// NoteQuery selects the notes of some tasks, by a range of names.
type NoteQuery struct {
	TaskIDs []string // without duplicates
	// From is the lowest name, and Before is above the highest. Empty: there is no such limit.
	From, Before string
	// FromEach is nil, or has a further lowest name for each of TaskIDs.
	FromEach []string
	// Bytes, unless 0, ends the notes of each task with the one at which NoteBytes reaches it.
	Bytes int
}

// FromOf returns the lowest name for the i-th task.
func (q *NoteQuery) FromOf(i int) string {
	if q.FromEach == nil {
		return q.From
	}
	return max(q.From, q.FromEach[i])
}

// Full reports whether no note follows those of a task that have this many bytes.
func (q *NoteQuery) Full(bytes int) bool { return q.Bytes > 0 && bytes >= q.Bytes }

// HasNotes reports whether the task may have notes. Stores look for those of no other task.
func (t *Task) HasNotes() bool {
	return t.HasOutput || t.HasSaves || t.After() != nil || t.Run().Journal.Used() || t.Run().Inbox.Signals > 0
}

// NoteBytes returns the size of all names and bodies.
func NoteBytes(notes []Note) (n int) {
	for i := range notes {
		n += len(notes[i].Name) + len(notes[i].Body)
	}
	return n
}

// checkNotes returns an error unless the change may have its Notes.
func (c *Change) checkNotes() error {
	if c.NotesOf == "" && (c.Record == nil || !c.Record.HasNotes()) || c.Swap != nil {
		return errors.New("notes must name their task or accompany the record of one that has notes, and no swap")
	}
	for i := range c.Notes {
		if c.Notes[i].Name == "" {
			return errors.New("a note has no name")
		}
	}
	return nil
}
