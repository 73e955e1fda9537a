package balance

import (
	"maps"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// A bulk cancel first freezes its tasks, so that they can't start. Otherwise a task could start just before it is
// cancelled: when the task ahead of it ends, or when it is loaded from disk. A freeze expires, in case the cancellation
// never comes.

// FreezeForCancel delays the start of a task until the given time, so that a bulk cancel can cancel the task first. It
// applies to a task that is queued, or waits behind other tasks with the same key. A second call can extend the delay.
func (s *State) FreezeForCancel(now time.Time, ref Ref, until time.Time) {
	e := s.tasks.get(ref)
	if e == nil || !e.unassigned() {
		return
	}
	// FreezeForCancel skips a task that waits for its dependencies, its children or a signal, and a manual task that
	// waits to be answered. It is up to the caller to keep such a task from starting.
	const ownEnd = task.WaitDependencies | task.WaitChildren | task.WaitAnswer
	awaitsItsTime := e.waitsFor.Has(task.TimedWaits) && e.due.After(now)
	switch {
	case e.waitsFor.Has(ownEnd | task.WaitSignal):
	case e.waitsFor.Has(task.WaitTurn | task.WaitCancel):
		e.due = clock.Later(e.due, until)
		s.addWait(now, e, task.WaitCancel)
	case !awaitsItsTime:
		wasQueued := e.state == task.Queued
		s.waitFor(e, task.WaitCancel, until)
		if wasQueued {
			s.assignBehind(now, e)
		}
	}
}

// FreezeStored is like FreezeForCancel, for a task that is only on disk and waits behind earlier tasks with the same key.
// It marks the task as about to be cancelled. If the task is then loaded, its start is delayed until the given time.
func (pg *Pager) FreezeStored(r *task.Record, until time.Time) {
	f := pg.core.functions[r.Function]
	if f == nil || r.State != task.Scheduled || f.lineShelf(r.Owner, r.Key) == nil {
		return
	}
	if pg.frozen == nil {
		pg.frozen = frozenColdTasks{}
	}
	group, bit := frozenGroupOf(f, r)
	pg.frozen[group] = frozenTasks{pg.frozen[group].bits | bit, until}
}

// frozenColdTasks is the set of tasks that are only on disk, and must not start because they are about to be cancelled. It is
// a sparse bitmap of sequence numbers. The tasks of a backlog have nearby numbers, so most cost only a few bytes.
type frozenColdTasks map[frozenGroup]frozenTasks

// frozenGroup identifies a block of 64 consecutive sequence numbers of tasks. Each balancer numbers its tasks
// independently, so the field `journal` says which balancer's share of the store is meant.
type frozenGroup struct {
	function string
	journal  uint32
	firstSeq uint64
}

// frozenTasks is a bitmap for 64 consecutive sequence numbers. A task whose bit is set must not start before `until`.
type frozenTasks struct {
	bits  uint64
	until time.Time
}

func frozenGroupOf(f *function, r *task.Record) (_ frozenGroup, bit uint64) {
	return frozenGroup{f.name, r.Journal.ID, r.Seq &^ 63}, 1 << (r.Seq & 63)
}

// passFreeze keeps the task e, which was just loaded from disk, from starting if it is about to be cancelled. FreezeStored
// has marked such a task in pg.frozen. passFreeze clears that mark, and delays the task in memory instead.
func (pg *Pager) passFreeze(now time.Time, e *entry, r *task.Record) {
	group, bit := frozenGroupOf(e.fn, r)
	frozen := pg.frozen[group]
	if frozen.bits&bit == 0 {
		return
	}
	frozen.bits &^= bit
	pg.frozen[group] = frozen
	if frozen.until.After(now) {
		pg.core.FreezeForCancel(now, e.ref, frozen.until)
	}
}

// dropEndedFreezes frees the empty and the expired bitmaps in pg.frozen, which marks the tasks on disk that are about to
// be cancelled.
func (pg *Pager) dropEndedFreezes(now time.Time) {
	maps.DeleteFunc(pg.frozen, func(_ frozenGroup, frozen frozenTasks) bool { return frozen.bits == 0 || !frozen.until.After(now) })
	if len(pg.frozen) == 0 {
		pg.frozen = nil // free the memory: a Go map does not shrink when its entries are deleted
	}
}
