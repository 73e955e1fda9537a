package balance

import (
	"fmt"
	"math"
	"time"

	"reparto/internal/core/task"
)

// Writes holds the durable tasks that differ from the store, and those that are being written. The caller takes
// the changes, writes them, and reports the result:
//
//	changes := s.Writes.Changes(nil)   // what must be written
//	verdicts, err := store.Write(ctx, changes)
//	s.Writes.Refused(now, i, reason)   // for each that the store refused
//	s.Writes.Written(now)              // or Unwritten
//	s.AddCallback(now, c.Callback)     // for each stored change that has one
//
// Carry out the effects of durable tasks (Effect.Durable) only after writing the changes that were taken with
// them or after them.
type Writes struct {
	core *State

	changed   []*entry      // to be written; it has each task with durable.changed
	postponed int           // how many of them are there only because of Postponed
	records   []task.Record // returned by the last call of Changes
	writing   []*entry      // the entries of records, in the same order
	storeDown bool          // no durable task is assigned
	missing   bool          // see TakeMissing
	leftovers Leftovers
}

// touch marks e as changed if it is durable.
func (ws *Writes) touch(e *entry) {
	if e.d != nil && !e.d.changed {
		e.d.changed = true
		ws.changed = append(ws.changed, e)
	}
}

// postpone is touch for a change that need not cause a write of its own.
func (ws *Writes) postpone(e *entry) {
	ws.postponed += btoi(!e.d.changed)
	ws.touch(e)
}

// urgent reports whether there are changes other than postponed ones.
func (ws *Writes) urgent() bool { return len(ws.changed) > ws.postponed }

// truncate keeps only the first n changes.
func (ws *Writes) truncate(n int) {
	clear(ws.changed[n:])
	ws.changed = ws.changed[:n]
}

// beginWrite moves the changed entries to writing, and gives each an empty record.
func (ws *Writes) beginWrite() {
	ws.leftovers.beginWrite()
	clear(ws.writing)
	ws.writing = ws.writing[:0]
	clear(ws.records)
	ws.records = ws.records[:0]
	if cap(ws.records) < len(ws.changed) {
		ws.records = make([]task.Record, 0, len(ws.changed)+len(ws.changed)/4)
	}
	for _, e := range ws.changed {
		if e.d == nil || !e.d.changed {
			continue // removed before it was written
		}
		e.d.changed = false
		ws.records = append(ws.records, task.Record{})
		ws.writing = append(ws.writing, e)
	}
	ws.truncate(0)
	ws.postponed = 0
	if cap(ws.changed) > maxPooledEntries {
		ws.changed = nil
	}
}

// Pending reports whether there are changes to write, other than postponed ones.
func (ws *Writes) Pending() bool { return ws.urgent() || ws.core.Marks.Changed() }

// Changes appends the changes that must be written to those given. Call Written or
// Unwritten before the next call, which reuses the records.
func (ws *Writes) Changes(changes []task.Change) []task.Change {
	ws.beginWrite()
	for i, e := range ws.writing {
		r := &ws.records[i]
		ws.core.record(e, r)
		e.d.saving, e.d.unsaved = e.d.unsaved, attemptRange{}
		c := task.Change{
			Record: r, New: e.d.stored == task.None, Was: e.d.stored, FromAttempt: int(e.d.saving.from),
			Resumed: e.d.saving.resumed,
		}
		if c.FromAttempt == 0 {
			c.FromAttempt = math.MaxInt // none has changed
		}
		if f := ws.core.functions[r.Function]; f != nil { // a finished task has no e.fn
			c.Limited = f.isLimited()
		}
		c.Callback = ws.callbackOf(r)
		c.Notes = ws.core.Dependencies.take(e)
		if q := e.queuedRunNotes(); q != nil {
			c.Notes = q.Take(c.Notes)
		}
		c.Abridged = int(e.d.abridged)
		ws.core.tasks.recharge(e)
		changes = append(changes, c)
	}
	ws.core.Pager.indexChanges(changes[len(changes)-len(ws.writing):])
	return changes
}

// Written reports that the changes of the last call of Changes are on disk. Finished
// tasks leave the tables.
func (ws *Writes) Written(now time.Time) {
	ws.core.Marks.Written()
	ws.leftovers.written(ws.core.leftMemory)
	for i, e := range ws.writing {
		r := &ws.records[i]
		if !e.matches(r) {
			continue // for example revoked after a refusal
		}
		if e.d.saving.from < 0 {
			continue // refused: the store still has the earlier state
		}
		isNew, revived := e.d.stored == task.None, e.reviving()
		e.d.stored = r.State
		e.d.wasCold = e.d.cold != nil
		ws.core.Dependencies.saved(e)
		if q := e.queuedRunNotes(); q != nil && q.Saved() {
			ws.core.tasks.recharge(e)
			ws.core.runEffect(RunChanged, e)
		}
		if e.inRun() && !r.State.Terminal() {
			ws.core.Dormancy.written(now, e, r)
			ws.core.blocked.review(now, e.fn)
		}
		if r.State.Terminal() {
			ws.completeStored(now, e)
		} else if isNew {
			ws.core.makeAbsent(e)
			ws.core.supersede(now, e)
		} else {
			ws.core.makeAbsent(e) // a retry has brought the payload back
			ws.abridge(e)
			if r := e.candidate(); revived && r != nil {
				ws.core.KeepLatest.replaceCandidates(now, r) // it may start now
			}
		}
	}
	ws.core.Pager.evictWritten(now)
	ws.core.blocked.release(now)
	if cap(ws.records) > maxPooledEntries && !ws.urgent() { // so that memory shrinks again after a burst
		ws.records, ws.writing = nil, nil
	}
}

// completeStored removes a durable task once its outcome is on disk, or keeps it for a
// client that repeats it, but for no longer than the store keeps its record.
func (ws *Writes) completeStored(now time.Time, e *entry) {
	ws.core.leaveLine(now, e)
	ws.core.leftMemory(e.task.ID)
	ws.core.counts.unsettled--
	ws.core.uncountDurable(e)
	if e.task.OwnID && !e.task.FreshID {
		e.task.Payload = nil
		forgetAt := e.completion.finished.Add(ws.core.retention(e))
		ws.core.keep(now, e, e.completion.outcome, forgetAt)
		return
	}
	ws.core.tasks.free(e)
}

func (ws *Writes) check() error {
	if ws.postponed > len(ws.changed) {
		return fmt.Errorf("%d changes are postponed, but only %d are to be written", ws.postponed, len(ws.changed))
	}
	return nil
}
