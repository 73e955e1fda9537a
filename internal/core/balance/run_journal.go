package balance

import (
	"bytes"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// runJournal changes the journal of a running task; see task.RunJournal. Unlike the ledger, it needs no
// notes to be read first: the task's record says all that it must know. A record is no progress, so it
// neither renews attempts nor makes the task continue under keep-latest.
type runJournal struct {
	s *State
	e *entry
	// attempt is the one whose handler has sent the change.
	attempt int32
}

var errJournalFull = task.StepErrorf(reason.JournalFull,
	"the task's journal would exceed its %d bytes: continue in a detached child, or let children do the parallel work",
	task.MaxJournalBytes)

// Record appends the record of a save to the journal, unless it is empty or a repeat. The error is as for Save.
func (v Saver) Record(number uint32, record []byte) error {
	j := runJournal{v.s, v.e, v.e.current.attempt}
	stored := v.e.task.Run().Journal
	if len(record) == 0 || stored.Attempt == j.attempt && stored.Save >= number {
		return nil
	}
	if !j.fits(record) {
		return errJournalFull
	}
	if quota, over := v.s.Quotas.NotesExceed(v.e.task.Owner, task.JournalBytes(record)); over {
		return v.s.admission.ownerFull("bytes in tasks without an outcome of principal ", v.e.task.Owner, quota)
	}
	j.append(record, number)
	return nil
}

// end applies the change with which an attempt ends. A result can't be refused, so it may exceed the
// owner's quota, and a record that does not fit is dropped.
func (j runJournal) end(change task.JournalChange) {
	if change.Replace {
		j.clear()
	}
	if len(change.Record) > 0 && j.fits(change.Record) {
		j.append(change.Record, 0)
	}
}

func (j runJournal) fits(record []byte) bool {
	return int(j.e.task.Run().Journal.Bytes)+task.JournalBytes(record) <= task.MaxJournalBytes
}

func (j runJournal) append(record []byte, save uint32) {
	sum := j.e.task.Run().Journal
	j.e.runNotes().AddRecord(int(sum.Records), bytes.Clone(record)) // without the memory of its frame
	sum.Records++
	sum.Bytes += int32(task.JournalBytes(record))
	sum.Attempt, sum.Save = j.attempt, save
	j.set(sum)
}

func (j runJournal) clear() {
	records := int(j.e.task.Run().Journal.Records)
	if records == 0 { // then it is not Outdated either
		return
	}
	for index := range records {
		j.e.runNotes().AddRecord(index, nil)
	}
	j.set(task.RunJournal{Attempt: j.attempt})
}

func (j runJournal) set(sum task.RunJournal) {
	run := j.e.task.Run()
	run.Origin = j.s.origin(j.e)
	run.Journal = sum
	j.s.setRun(j.e, run)
	j.s.tasks.recharge(j.e)
	j.e.outdatePast()
}
