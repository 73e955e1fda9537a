package balance

import (
	"math"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// A task gets its index entry with a write that it needs anyway, and leaves memory when that has
// succeeded. It keeps the entry when it is read again, until its next change.

const (
	// lookahead is how long before their time tasks are read.
	lookahead = 2 * time.Second
	// olderTaskRecheck is how often a cold task that waits for an older one of its key is read again.
	olderTaskRecheck = 10 * time.Second
	// maxKeyShelves bounds what a start or an adoption must read, whatever memory the balancer
	// had that wrote the node journal.
	maxKeyShelves = 16384
	// shelfWeight is the memory of a shelf, in tasks.
	shelfWeight = 2
)

// window returns how many waiting tasks are in memory before any becomes cold.
func (pg *Pager) window() int { return max(min(pg.core.opt.Window, pg.core.opt.MaxWarmTasks/4), 1) }

// half and threeQuarters are the two levels of a limit at which the State changes its behaviour. From the
// first, it reads no task early. From the second, it frees all that it can.
func half(limit int) int          { return limit / 2 }
func threeQuarters(limit int) int { return limit - limit/4 }

// pressure returns the memory of the waiting durable tasks, in tasks. If memory is short, it is as large a
// part of MaxWarmTasks, whatever has taken it.
func (pg *Pager) pressure() int {
	tasks := pg.core.counts.waitingDurables() - pg.tasks + shelfWeight*pg.shelves
	if pg.core.memoryShort() {
		used := min(float64(pg.core.memoryUsed())/float64(pg.core.opt.MaxMemory), 1)
		return max(tasks, int(math.Ceil(used*float64(pg.core.opt.MaxWarmTasks))))
	}
	return tasks
}

// longestWarm returns how long a queue may be before its end becomes cold.
func (pg *Pager) longestWarm(pressure int) int {
	switch w := pg.window(); {
	case pressure <= w:
		return math.MaxInt
	case pressure <= 2*w:
		return max(w/32, 1)
	default:
		return min(max(w/32, 1), 4)
	}
}

// wakeOf returns when a waiting task must be in memory again, whatever the workers do.
func (pg *Pager) wakeOf(e *entry) time.Time {
	wake, end := e.due, clock.Sooner(e.task.Deadline, e.maxWaitEnd())
	switch {
	case e.waitsFor.Has(task.WaitOlderTask):
		wake = pg.now.Add(olderTaskRecheck)
	case !e.waitsFor.Has(task.TimedWaits) || e.waitsFor.Has(task.WaitTurn): // its shelf is read in its turn
		return end
	}
	if wake.Before(end) {
		return wake
	}
	return end
}

// wakesSoon reports whether a task would have to be read again at once.
func (pg *Pager) wakesSoon(e *entry) bool { return pg.wakeOf(e).Sub(pg.now) <= lookahead }

// setIndexEntry records the index entry that a task in memory has in the store, or is about to get; nil: none.
func (pg *Pager) setIndexEntry(e *entry, index *task.Cold) {
	pg.indexed += btoi(index != nil) - btoi(e.d.cold != nil)
	e.d.cold = index
}

// shelfFor returns where e belongs, or false if it should stay warm.
func (pg *Pager) shelfFor(e *entry, pressure int) (name task.Shelf, cold bool) {
	if e.task.Dormant() { // it has become so to free its memory
		pressure = max(pressure, pg.window()+1)
	}
	if !pg.enabled || pressure <= pg.window() && len(e.fn.shelves) == 0 || pinned(e) != notPinned {
		return name, false
	}
	// A backlog that fails quickly would fill the memory with short backoffs.
	anyTime := e.d.offered ||
		e.state == task.Scheduled && e.attempt > 0 && pressure >= threeQuarters(pg.core.opt.MaxWarmTasks)
	if !anyTime && pg.wakesSoon(e) {
		return name, false
	}
	if m := e.member(); m != nil {
		return pg.lineShelfFor(m, pressure)
	}
	if e.state == task.Scheduled {
		name = task.Shelf{Function: e.fn.name, Owner: e.task.Owner}
		return name, pressure > pg.window() && pg.mayUseShelf(e, name)
	}
	name = e.queueShelf()
	if e.parked() {
		name.Key = overflowKey
		return name, true
	}
	long := e.key.at(e.queueIndex()).len > pg.longestWarm(pressure)
	if sh := e.fn.shelves[name]; sh != nil {
		// Runs that wake from the newest to the oldest all come before the cold ones.
		mayLeave := e.d.offered || e.hasRunPlace() && pressure >= threeQuarters(pg.core.opt.MaxWarmTasks)
		return name, !e.before(sh.placeholder) || long && mayLeave
	}
	if long && pg.mayUseShelf(e, name) {
		return name, true
	}
	name.Key = overflowKey
	return name, pg.belongsInOverflow(e, pressure) && pg.mayUseShelf(e, name)
}

// mayUseShelf is hasRoomForShelf for a task in memory. One that was cold may always return, or a backlog that
// becomes due would fill the memory. That takes few shelves, since those of keys are not among them.
func (pg *Pager) mayUseShelf(e *entry, name task.Shelf) bool {
	return e.d.wasCold && !ofKey(name) || pg.hasRoomForShelf(e.fn, name)
}

// hasRoomForShelf reports whether a shelf exists or may be created. Keys get half of the room.
func (pg *Pager) hasRoomForShelf(f *function, name task.Shelf) bool {
	c, most := pg, min(max(pg.core.opt.MaxWarmTasks/8, 1), maxKeyShelves)
	if _, planned := c.planned[name]; planned || f.shelves[name] != nil {
		return true
	}
	counted := c.shelves - max(c.keyShelves-most, 0) // see lineShelfFor
	return counted+len(c.planned) < 2*most && (!ofKey(name) || c.keyShelves+len(c.planned) < most)
}

// offer makes a restored task cold with the next write if there is no room for it.
func (pg *Pager) offer(e *entry) {
	e.d.offered = true
	_, cold := pg.shelfFor(e, pg.pressure()-len(pg.core.Writes.changed))
	e.d.offered = cold
	if cold || e.parked() { // no search finds a parked task that stays warm, so wroteParked must release it
		pg.core.Writes.touch(e)
	}
}

// Offer makes a task that Restore has added cold with the next write, if there is no room for it.
func (pg *Pager) Offer(ref Ref) { pg.offer(pg.core.tasks.get(ref)) }

// indexChanges gives index entries to the changes of the present write whose tasks should leave memory.
func (pg *Pager) indexChanges(changes []task.Change) {
	clear(pg.planned)
	if !pg.enabled {
		return
	}
	pressure := pg.pressure() // without those that are yet to be decided
	for _, e := range pg.core.Writes.writing {
		pressure -= btoi(e.state == task.Queued || e.state == task.Scheduled)
	}
	for i, e := range pg.core.Writes.writing {
		changes[i].WasCold = e.d.wasCold
		name, cold := pg.shelfFor(e, pressure+1)
		e.d.offered = false
		if !cold {
			pg.setIndexEntry(e, nil)
			pressure += btoi(e.state == task.Queued || e.state == task.Scheduled)
			continue
		}
		wake := pg.wakeOf(e).Add(pg.core.Clock.Ahead())
		pg.setIndexEntry(e, &task.Cold{Shelf: name, Wake: max(clock.Nanos(wake), 0), Bytes: e.bytes})
		if e.state == task.Queued {
			e.d.cold.At = pg.placeOf(e).At
		}
		changes[i].Cold, e.d.wasCold, pg.writeHasIndexEntries = e.d.cold, true, true
		if name.Key == overflowKey {
			pg.openOverflow(e, name)
		} else if e.fn.shelves[name] == nil {
			if pg.planned == nil {
				pg.planned = map[task.Shelf]struct{}{}
			}
			pg.planned[name] = struct{}{}
		}
	}
}

// evictWritten removes the tasks from memory that the present write has made cold.
func (pg *Pager) evictWritten(now time.Time) {
	pg.now, pg.unsure = now, false
	clear(pg.planned)
	if pg.writeHasIndexEntries || len(pg.overflows) > 0 {
		pg.writeHasIndexEntries = false
		pg.core.deferAssigning()
		for i, e := range pg.core.Writes.writing {
			if !e.matches(&pg.core.Writes.records[i]) {
				continue
			}
			if e.parked() {
				pg.wroteParked(now, e)
			}
			pg.evictIfIdle(now, e)
		}
		pg.closeEmptyOverflows(now)
		pg.core.assignDeferred(now)
	}
	if len(pg.lingering)+len(pg.lingered)+len(pg.overflows)+len(pg.frozen) > 0 && now.Sub(pg.sweptAt) >= time.Second {
		pg.sweep(now)
	}
}

// sweep evicts the tasks that calls have needed, and looks for room for overflows.
func (pg *Pager) sweep(now time.Time) {
	refs := pg.lingered
	pg.sweptAt, pg.lingered, pg.lingering = now, pg.lingering, nil
	pg.core.deferAssigning()
	for _, ref := range refs {
		if e := pg.core.tasks.get(ref); e != nil && e.d.cold != nil && pg.farOff(now, e) {
			pg.evictIfIdle(now, e)
		}
	}
	pg.core.assignDeferred(now)
	pg.dropEndedFreezes(now)
	for _, sh := range pg.overflows {
		pg.refillOverflow(sh)
	}
}

// farOff reports whether a task with an index entry would not have been read yet.
func (pg *Pager) farOff(now time.Time, e *entry) bool {
	if e.state.Terminal() || pg.wakeOf(e).Sub(now) <= lookahead {
		return false
	}
	if m := e.member(); m != nil {
		return m.behindCold()
	}
	sh := e.fn.shelves[e.d.cold.Shelf]
	return sh != nil && (sh.placeholder == nil || !e.before(sh.placeholder))
}

// evictIfIdle removes a task from memory if the store has it as it is, with an index entry.
func (pg *Pager) evictIfIdle(now time.Time, e *entry) {
	switch {
	case e.d.cold == nil || e.d.changed || pinned(e) != notPinned || (e.d.cold.Shelf.Key == overflowKey) != e.parked():
	case e.d.cold.Shelf.OfLine() != (e.member() != nil): // lines have begun or ended meanwhile
	case e.waiter.Receiver != nil:
		pg.lingering = append(pg.lingering, e.ref)
	default:
		pg.evict(now, e)
	}
}

func (pg *Pager) evict(now time.Time, e *entry) {
	cold, f, id := e.d.cold, e.fn, e.task.ID
	place := task.Place{At: cold.At, Seq: e.seq, ID: id}
	pg.core.Dependencies.abort(e)
	pg.core.Dependencies.drop(e)
	sh := pg.openShelf(f, cold.Shelf, place, e)
	pg.count(sh, 1, cold.Bytes)
	sh.lastSeq = max(sh.lastSeq, e.seq)
	sh.added = minPlace(sh.added, place)
	if sh.placeholder != nil && place.Compare(sh.from) < 0 {
		pg.movePlaceholder(sh, place, e)
	}
	if m := e.member(); m != nil {
		sh.from = minPlace(sh.from, place)
		f.lines.remove(m)
	}
	pg.byWake.add(task.Place{At: cold.Wake, Seq: e.seq, ID: id}, pg.tasks == 1)
	if e.state == task.Queued { // not leaveState, which could ask for the task at once
		f.queue.remove(e)
		pg.core.counts.addQueued(e, -1)
		pg.core.assignBehind(now, e)
	} else {
		pg.core.leaveState(e)
	}
	pg.core.removeWaiting(e)
}
