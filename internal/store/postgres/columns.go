package postgres

import (
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/store/record"
)

// columns are the values of several tasks, as arrays for a statement. Each statement uses
// some of them.
type columns struct {
	entries []*entry
	record  []byte // a buffer
	marks   marks

	ids, journals, states, was, records, messages   array
	functions, owners, payloads, metadata, enqueued array // of new tasks
	forgetAt, results, finished                     array // of finished tasks

	replaced *replacements // nil if no stored task gets new metadata
}

// add adds the task of e, with the values for its columns journal and state.
func (c *columns) add(e *entry, journal int32, state task.State) {
	r := *e.change.Record
	r.Journal = task.Journal{} // it has a column
	c.record = record.Append(c.record[:0], &r, true)
	if c.entries = append(c.entries, e); r.HasNotes() {
		e.record = slices.Clone(c.record)
	}
	c.ids.AddString(e.id)
	c.journals.AddInt32(journal)
	c.states.AddInt16(int16(state))
	c.was.AddInt16(int16(e.change.Was))
	c.records.AddBytes(c.record)
	c.messages.AddBytes(record.AppendMessages(nil, &e.change))
	if c.marks.Add(&e.change); e.change.New {
		c.functions.AddString(r.Function)
		c.owners.AddString(r.Owner)
		c.enqueued.AddInt64(task.ListTime(r.Enqueued))
		c.payloads.AddBytes(e.payload)
		c.metadata.AddBytes(encodeMetadata(e.metadata))
	} else if e.change.ReplacesContent {
		if c.replaced == nil {
			c.replaced = &replacements{}
		}
		c.replaced.add(e, journal)
	}
	if state.Terminal() {
		c.forgetAt.AddTime(r.ForgetAt)
		c.finished.AddInt64(task.ListTime(r.Finished))
		c.results.AddBytes(r.Outcome.Result)
	}
}

// reset removes all tasks.
func (c *columns) reset() {
	c.marks.Reset()
	clear(c.entries)
	c.entries, c.replaced = c.entries[:0], nil
	for _, a := range [...]*array{
		&c.ids, &c.journals, &c.states, &c.was, &c.records, &c.messages,
		&c.functions, &c.owners, &c.payloads, &c.metadata, &c.enqueued, &c.forgetAt, &c.results, &c.finished,
	} {
		a.Reset()
	}
}

// sortedTasks are the tasks of a transaction, by the statements that they need.
type sortedTasks struct {
	fresh, bornFinished      columns // new tasks; those that have already finished
	moved, ended             columns // stored tasks that stay unfinished; that finish
	revived, changedOutcomes columns // finished tasks that are unfinished again; that have another outcome
}

// reset removes all tasks.
func (t *sortedTasks) reset() {
	for _, c := range [...]*columns{&t.fresh, &t.bornFinished, &t.moved, &t.ended, &t.revived, &t.changedOutcomes} {
		c.reset()
	}
}
