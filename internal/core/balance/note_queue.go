package balance

import "reparto/internal/core/task"

// noteQueue holds the changed notes of a task until they are on disk. They are written with its record.
type noteQueue struct {
	notes   []task.Note // changed, and not known to be on disk
	saving  int         // how many of them the last call of Changes returned
	written uint64      // counts those that were before them
	// journalBytes is the memory of those notes that belong to the journal. The others are counted with
	// their saves, but the record of a result has none.
	journalBytes int
}

// queuedNoteBytes is the memory of a note beside its body.
const queuedNoteBytes = 64

// addRecord queues the note of a record of the journal. An empty record deletes it.
func (q *noteQueue) addRecord(index int, record []byte) {
	q.notes = append(q.notes, task.Note{Name: task.JournalNote(index), Body: record})
	q.journalBytes += queuedNoteBytes + len(record)
}

// take appends the notes that must be written. It does so again until saved is called.
func (q *noteQueue) take(to []task.Note) []task.Note {
	q.saving = len(q.notes)
	return append(to, q.notes...)
}

// saved records that the notes of the last take are on disk, and reports whether there were any.
func (q *noteQueue) saved() bool {
	if q.saving == 0 {
		return false
	}
	for _, n := range q.notes[:q.saving] {
		if n.InJournal() {
			q.journalBytes -= queuedNoteBytes + len(n.Body)
		}
	}
	q.written += uint64(q.saving)
	q.notes = append([]task.Note(nil), q.notes[q.saving:]...)
	q.saving = 0
	return true
}

// added counts all notes that were ever queued.
func (q *noteQueue) added() uint64 { return q.written + uint64(len(q.notes)) }

// runNotes returns the queue for the notes of the ledger and the journal of e, which must be part of a run.
func (e *entry) runNotes() *noteQueue {
	h := e.ensureHistory()
	if h.runNotes == nil {
		h.runNotes = &noteQueue{}
	}
	return h.runNotes
}

// queuedRunNotes is runNotes for any task; nil if it never had any.
func (e *entry) queuedRunNotes() *noteQueue {
	if e.history == nil {
		return nil
	}
	return e.history.runNotes
}

// memory returns what the queue adds to the charge of its task, in bytes. It accepts nil.
func (q *noteQueue) memory() int {
	if q == nil {
		return 0
	}
	return queuedNoteBytes + q.journalBytes
}
