package task

import (
	"fmt"
	"strconv"
)

// A run's journal is what an SDK stores so that its handler decides the same way in each attempt; see
// JOURNAL in worker.proto. It is a list of records, each in a note of its own. The balancer does not
// interpret them. It has nothing to do with a store's Journal.

const (
	// MaxJournalBytes limits RunJournal.Bytes. It is in addition to the limit on a payload, and fits with
	// the metadata into the 1 MiB that workers receive beyond that limit.
	MaxJournalBytes = 768 << 10
	// recordOverhead is what a record counts beside its content.
	recordOverhead = 8
)

// RunJournal sums up the journal of a task.
type RunJournal struct {
	// Records is how many notes the journal has. Their indices begin at 0.
	Records int32
	// Bytes is the JournalBytes of all records.
	Bytes int32
	// Attempt is the last one that has changed the journal; 0 if none ever has.
	Attempt int32
	// Save is the number of the last save with which that attempt has appended a record.
	Save uint32
	// Outdated says that the records may mention names that a Rewind has removed. It ends when they are replaced.
	Outdated bool
}

// Used reports whether the task has ever had a record or a failed step, and so may have notes.
func (j RunJournal) Used() bool { return j.Attempt != 0 }

// JournalChange is what the result of an attempt does to the journal. Its zero value changes nothing.
type JournalChange struct {
	// Replace deletes all earlier records.
	Replace bool
	// Record is appended, unless it is empty.
	Record []byte
	// Report may be nil. Unlike the rest, it also counts beside a success.
	Report *StepReport
	// Reporting says that the worker reports its failed steps, which an older one does not.
	Reporting bool
	// StepsOverlapped sets Run.StepsOverlapped.
	StepsOverlapped bool
}

// IsZero reports whether c changes nothing.
func (c JournalChange) IsZero() bool {
	changesRecords := c.Replace || len(c.Record) > 0
	return !changesRecords && c.Report == nil && !c.StepsOverlapped
}

// JournalBytes returns what records count against MaxJournalBytes.
func JournalBytes(records ...[]byte) (n int) {
	for _, r := range records {
		n += recordOverhead + len(r)
	}
	return n
}

// JournalNote returns the name of the note for the record with this index.
func JournalNote(index int) string { return fmt.Sprintf("j%05d", index) }

// InJournal reports whether the note is a record of a run's journal.
func (n *Note) InJournal() bool { return n.Name[0] == 'j' }

// JournalNotes returns the query for the journal alone.
func JournalNotes(taskID string) NoteQuery {
	return NoteQuery{TaskIDs: []string{taskID}, From: "j", Before: "k"}
}

// ReplayNotes returns the query for all of Saves, with the journal.
func ReplayNotes(taskIDs ...string) NoteQuery {
	return NoteQuery{TaskIDs: taskIDs, From: SaveNotes().From, Before: "k"}
}

// RecordsIn returns the records of j among the notes of its task. An older balancer that ends the task may
// lose some, or leave them behind for a later task of the same ID.
func (j RunJournal) RecordsIn(notes []Note) (records [][]byte) {
	for _, n := range notes {
		if !n.InJournal() {
			continue
		}
		if index, err := strconv.Atoi(n.Name[1:]); err == nil && index < int(j.Records) {
			records = append(records, n.Body)
		}
	}
	return records
}
