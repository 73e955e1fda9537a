package postgres

import (
	"encoding/binary"
	"slices"

	"reparto/internal/core/task"
	"reparto/internal/store/postgres/pgarray"
	"reparto/internal/store/record"
)

// columns are the values of several tasks, as arrays for a statement. Each statement uses
// some of them.
type columns struct {
	entries []*entry
	record  []byte // a buffer

	ids, journals, states, was, records, messages   pgarray.Array
	functions, owners, payloads, metadata, enqueued pgarray.Array // of new tasks
	forgetAt, results, finished                     pgarray.Array // of finished tasks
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
	c.messages.AddBytes(appendMessages(nil, &e.change))
	if e.change.New {
		c.functions.AddString(r.Function)
		c.owners.AddString(r.Owner)
		c.enqueued.AddInt64(task.ListTime(r.Enqueued))
		c.payloads.AddBytes(e.payload)
		var metadata []byte
		if len(e.metadata) > 0 {
			metadata = record.AppendContent(nil, &task.Task{Metadata: e.metadata})
		}
		c.metadata.AddBytes(metadata)
	}
	if state.Terminal() {
		c.forgetAt.AddTime(r.ForgetAt)
		c.finished.AddInt64(task.ListTime(r.Finished))
		c.results.AddBytes(r.Outcome.Result)
	}
}

// reset removes all tasks.
func (c *columns) reset() {
	clear(c.entries)
	c.entries = c.entries[:0]
	for _, a := range [...]*pgarray.Array{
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

// appendMessages appends the long messages of all attempts, with the attempts' numbers. It
// returns nil if none has changed; then the stored ones remain, perhaps with some of
// attempts that are no longer in the record.
func appendMessages(b []byte, c *task.Change) []byte {
	changed := false
	for i := range c.Record.Attempts {
		a := &c.Record.Attempts[i]
		changed = changed || record.MessageApart(a) && (c.New || a.Number >= c.FromAttempt)
	}
	if !changed {
		return nil
	}
	for i := range c.Record.Attempts {
		if a := &c.Record.Attempts[i]; record.MessageApart(a) {
			b = binary.AppendUvarint(b, uint64(a.Number))
			b = binary.AppendUvarint(b, uint64(len(a.Failure.Message)))
			b = append(b, a.Failure.Message...)
		}
	}
	return b
}

// setMessages sets the messages of the attempts with the indexes apart.
func setMessages(r *task.Record, apart []int, messages []byte) error {
	for _, i := range apart {
		a := &r.Attempts[i]
		message, found := findMessage(messages, a.Number)
		if !found {
			return record.ErrDamaged
		}
		a.Failure.Message = message
	}
	return nil
}

func findMessage(b []byte, attempt int) (string, bool) {
	for len(b) > 0 {
		number, n := binary.Uvarint(b)
		size, m := binary.Uvarint(b[max(n, 0):])
		if n <= 0 || m <= 0 || size > uint64(len(b)-n-m) {
			return "", false
		}
		b = b[n+m:]
		if number == uint64(attempt) {
			return string(b[:size]), true
		}
		b = b[size:]
	}
	return "", false
}
