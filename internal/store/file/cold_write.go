package file

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"reparto/internal/core/task"
)

// coldChanges is what a Write has done to cold tasks. The counts follow from the marks that it finds
// on disk, so a Write can be repeated.
type coldChanges struct {
	marks  map[string]*mark       // of the tasks that it has read or written; nil: not cold
	counts map[string]*shelfCount // the differences in the present batch, by shelf; they may wrap around

	// records reads c/ as it was before the present batch. The IDs of a Write mostly ascend, and an
	// iterator then finds each several times as fast as a Get.
	records *pebble.Iterator
	key     []byte
}

// read returns the mark under key, or nil. One that is damaged is zero. It blocks for the disk.
func (c *coldChanges) read(db *pebble.DB) (_ *mark, err error) {
	if c.records == nil {
		if c.records, err = db.NewIter(&pebble.IterOptions{LowerBound: []byte(coldPrefix), UpperBound: after(coldPrefix)}); err != nil {
			return nil, err
		}
	}
	value, there := seek(c.records, c.key)
	if !there {
		return nil, c.records.Error()
	}
	m, shelf, err := parseMark(value)
	if err != nil {
		return &mark{}, nil
	}
	m.shelf = string(shelf)
	return &m, nil
}

// endMarks closes the iterator of markOf.
func (w *writer) endMarks() {
	if it := w.cold.records; it != nil {
		w.cold.records = nil
		_ = w.blocking(it.Close) // markOf has returned any error of it
	}
}

// markOf returns the index entry of a task, or nil if it is not cold. It changes nothing.
func (w *writer) markOf(id string) (*mark, error) {
	m, known := w.cold.marks[id]
	if known {
		return m, nil
	}
	w.cold.key = appendKey(w.cold.key[:0], coldPrefix, id)
	err := w.blocking(func() (err error) {
		m, err = w.cold.read(w.in.db)
		return err
	})
	if isDamage(err) {
		return nil, &refusal{error: fmt.Errorf("what is stored of task %s can't be read: %w", id, err)}
	}
	if err == nil && m != nil {
		w.noteMark(id, m)
	}
	return m, err
}

func (w *writer) noteMark(id string, m *mark) {
	if w.cold.marks == nil {
		w.cold.marks = make(map[string]*mark, len(w.changes))
	}
	w.cold.marks[id] = m
}

// unfinishedKey returns the key of a task's record if it is unfinished. markOf must have read the task.
func (w *writer) unfinishedKey(id string) []byte {
	if w.cold.marks[id] != nil {
		return appendKey(nil, coldPrefix, id)
	}
	return appendKey(nil, unfinishedPrefix, id)
}

// unmark deletes the record and the index entries of a task if markOf has found it to be cold.
func (w *writer) unmark(id string) error {
	m := w.cold.marks[id]
	if m == nil {
		return nil
	}
	w.cold.marks[id] = nil
	if m.shelf == "" { // its entries and its count can't be found; reads step over entries without a record
		return w.delete(coldPrefix, id)
	}
	c := w.countOf(m)
	c.tasks, c.bytes = c.tasks-1, c.bytes-m.bytes
	return errors.Join(w.delete(coldPrefix, id), w.eachEntry(id, m, w.b.delete))
}

// spares reports whether a change with Forget must leave its task because that is cold.
func (w *writer) spares(c *task.Change) (bool, error) {
	if c.Was.Terminal() { // it deletes only a finished task
		return false, nil
	}
	m, err := w.markOf(c.Forget)
	return m != nil && !c.Forgets(m.seq), err
}

// setUnfinished adds a task that is warm or cold. s.value holds its encoded record.
func (w *writer) setUnfinished(c *task.Change) error {
	id := c.Record.ID
	if w.note(id, nil, nil); c.Cold == nil {
		w.s.key = appendKey(w.s.key[:0], unfinishedPrefix, id)
		return w.b.set(w.s.key, w.s.value)
	}
	m := newMark(c)
	w.noteMark(id, m)
	count := w.countOf(m)
	count.tasks, count.bytes, count.lastSeq = count.tasks+1, count.bytes+m.bytes, max(count.lastSeq, m.seq)
	if !c.New {
		if err := w.delete(unfinishedPrefix, id); err != nil {
			return err
		}
	}
	w.s.key, w.s.value = appendKey(w.s.key[:0], coldPrefix, id), m.append(w.s.value)
	return errors.Join(w.b.set(w.s.key, w.s.value), w.eachEntry(id, m, func(key []byte) error { return w.b.set(key, nil) }))
}

// eachEntry calls f with the keys of a cold task in both indexes.
func (w *writer) eachEntry(id string, m *mark, f func(key []byte) error) error {
	w.s.key = appendPlace(append(w.s.key[:0], wakePrefix...), task.Place{At: int64(m.wake), Seq: m.seq, ID: id})
	if err := f(w.s.key); err != nil || m.delayed() {
		return err
	}
	w.s.key = appendPlace(appendKey(w.s.key[:0], queuePrefix, m.shelf), task.Place{At: int64(m.at), Seq: m.seq, ID: id})
	return f(w.s.key)
}

func (w *writer) countOf(m *mark) *shelfCount {
	c := w.cold.counts[m.shelf]
	if c == nil {
		if c = (&shelfCount{}); w.cold.counts == nil {
			w.cold.counts = map[string]*shelfCount{}
		}
		w.cold.counts[m.shelf] = c
	}
	return c
}

// writeCounts adds the new counts of the changed shelves to the batch.
func (w *writer) writeCounts() error {
	w.endMarks()
	for shelf, by := range w.cold.counts {
		key := appendKey(nil, countPrefix, shelf)
		var c shelfCount
		err := w.blocking(func() error { _, err := w.in.value(key, c.parse); return err })
		if err != nil {
			return err
		}
		if c.tasks += by.tasks; int64(c.tasks) <= 0 {
			err = w.b.delete(key)
		} else {
			err = w.b.set(key, appendNumbers(nil, c.tasks, c.bytes+by.bytes, max(c.lastSeq, by.lastSeq)))
		}
		if err != nil {
			return err
		}
	}
	clear(w.cold.counts)
	return nil
}
