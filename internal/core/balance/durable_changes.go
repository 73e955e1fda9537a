package balance

import (
	"reparto/internal/core/task"
)

// durableChanges holds the durable tasks that differ from the store, and those that are being
// written.
type durableChanges struct {
	changed   []*entry      // to be written
	postponed int           // how many of them are there only because of Postponed
	records   []task.Record // returned by the last call of Changes
	writing   []*entry      // the entries of records, in the same order
	storeDown bool          // no durable task is assigned
	missing   bool          // see TakeMissing
	leftovers Leftovers
}

// touch marks e as changed if it is durable.
func (c *durableChanges) touch(e *entry) {
	if e.d != nil && !e.d.changed {
		e.d.changed = true
		c.changed = append(c.changed, e)
	}
}

// postpone is touch for a change that need not cause a write of its own.
func (c *durableChanges) postpone(e *entry) {
	c.postponed += btoi(!e.d.changed)
	c.touch(e)
}

// urgent reports whether there are changes other than postponed ones.
func (c *durableChanges) urgent() bool { return len(c.changed) > c.postponed }

// truncate keeps only the first n changes.
func (c *durableChanges) truncate(n int) {
	clear(c.changed[n:])
	c.changed = c.changed[:n]
}

// beginWrite moves the changed entries to writing, and gives each an empty record.
func (c *durableChanges) beginWrite() {
	c.leftovers.beginWrite()
	clear(c.writing)
	c.writing = c.writing[:0]
	clear(c.records)
	if c.records = c.records[:0]; cap(c.records) < len(c.changed) {
		c.records = make([]task.Record, 0, len(c.changed)+len(c.changed)/4)
	}
	for _, e := range c.changed {
		if e.d == nil || !e.d.changed {
			continue // removed before it was written
		}
		e.d.changed = false
		c.records = append(c.records, task.Record{})
		c.writing = append(c.writing, e)
	}
	c.truncate(0)
	if c.postponed = 0; cap(c.changed) > maxPooledEntries {
		c.changed = nil
	}
}
