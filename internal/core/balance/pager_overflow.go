package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Each key in use costs memory, even if its tasks are cold. When there is none left, further tasks
// of an owner share one shelf for each priority, the overflow. They leave it in order of arrival,
// as memory becomes free, and only then take part in the turns of their keys. If too few keys in memory can
// start a task, an overflowSearch looks further ahead.
//
// The overflow is the queue of a key that never has a turn. While it exists, all later tasks of
// the owner are parked there, so that none overtakes an earlier one of its key.

// overflowKey is the name of that key. No task can have it.
const overflowKey = "\x00"

// parked reports whether e waits behind an overflow.
func (e *entry) parked() bool { return e.state == task.Queued && e.key.name == overflowKey }

func (e *entry) overflow() *shelf {
	name := e.queueShelf()
	name.Key = overflowKey
	return e.fn.shelves[name]
}

// belongsInOverflow reports whether a queued task should leave the queue of its key for the overflow. That
// costs fairness, so it does not happen if all tasks that may be accepted fit into memory.
func (pg *Pager) belongsInOverflow(e *entry, pressure int) bool {
	cameFromThere := e.d.cold != nil && e.d.cold.Shelf.Key == overflowKey
	return pressure >= threeQuarters(pg.core.opt.MaxWarmTasks) && e.task.Key != "" && !cameFromThere &&
		(e.d.offered || max(pg.core.admission.maxDurable(), pg.core.counts.durables) > pg.core.opt.MaxWarmTasks)
}

// openOverflow parks a task that the present write puts into an overflow.
func (pg *Pager) openOverflow(e *entry, name task.Shelf) {
	if !e.parked() {
		sh := pg.openShelf(e.fn, name, pg.placeOf(e), nil)
		e.fn.queue.remove(e)
		sh.park(e)
	}
}

// parkIfBehind puts a task that becomes QUEUED behind its overflow, and reports whether it has.
func (pg *Pager) parkIfBehind(e *entry) bool {
	if len(pg.overflows) == 0 || e.d == nil || e.task.Key == "" || pg.loadingBytes > 0 {
		return false
	}
	sh := e.overflow()
	if sh == nil || e.before(sh.placeholder) {
		return false
	}
	staysWarm := pinned(e) != notPinned || pg.wakesSoon(e)
	if staysWarm { // its write would release it, and lower priorities would overtake it until then
		return false
	}
	sh.park(e)
	return true
}

// park adds a task that is in no queue.
func (sh *shelf) park(e *entry) {
	k := sh.placeholder.key
	was := k.occupied
	k.pushBack(e)
	sh.fn.queue.added(k, e, was)
}

// unpark moves the parked tasks before a place to the queues of their keys.
func (pg *Pager) unpark(now time.Time, sh *shelf, before task.Place) {
	var ready []*entry
	for i, q := range sh.placeholder.key.each {
		for e := q.head; e != nil && i%priorities == sh.name.Priority-task.Urgent; e = e.next {
			if !e.isPlaceholder() && pg.placeOf(e).Compare(before) < 0 {
				ready = append(ready, e)
			}
		}
	}
	slices.SortFunc(ready, func(a, b *entry) int { return pg.placeOf(a).Compare(pg.placeOf(b)) })
	for _, e := range ready {
		if !e.parked() {
			continue // a newer task has replaced it
		}
		sh.search.headTook(e.task.Key, pg.placeOf(e))
		pg.leaveOverflow(now, e)
	}
}

// leaveOverflow moves a parked task to the queue of its key.
func (pg *Pager) leaveOverflow(now time.Time, e *entry) {
	e.fn.queue.remove(e)
	e.fn.queue.pushBack(e)
	e.resort(nil)
	if name, cold := pg.shelfFor(e, pg.pressure()); cold && name.Key != overflowKey {
		pg.core.Writes.touch(e)
	}
	pg.core.assignDue(now, e)
}

// wroteParked is for a parked task after its write.
func (pg *Pager) wroteParked(now time.Time, e *entry) {
	switch {
	case e.d.cold != nil:
		e.overflow().search.added(e.task.Key, pg.placeOf(e))
	case !e.d.changed: // it is pinned, so no search would find it
		pg.leaveOverflow(now, e)
	}
}

func (pg *Pager) closeOverflow(now time.Time, sh *shelf) {
	pg.overflows = slices.DeleteFunc(pg.overflows, func(o *shelf) bool { return o == sh })
	owner := sh.placeholder.key.owner
	owner.searches = slices.DeleteFunc(owner.searches, func(s *overflowSearch) bool { return s == sh.search })
	sh.search.reset()
	pg.unpark(now, sh, afterAll)
	pg.refillOverflows(sh.fn, sh.name.Owner)
}

// closeEmptyOverflows closes those that were opened for tasks which have not become cold after all.
func (pg *Pager) closeEmptyOverflows(now time.Time) {
	for _, sh := range slices.Backward(pg.overflows) {
		if sh.tasks == 0 {
			pg.closeShelf(now, sh)
		}
	}
}

// overflowPage returns how many tasks are read from an overflow at once.
func (pg *Pager) overflowPage() int {
	return min(max(pg.window()/16/max(len(pg.overflows), 1), minPage), maxPage)
}

// hasRoomForOverflow reports whether a page of an overflow may be read. An owner with few keys in
// memory may use all of it, so that another one's backlog does not stop it, and one with no queued task always reads.
func (pg *Pager) hasRoomForOverflow(sh *shelf, pressure int) bool {
	k, page := sh.placeholder.key, pg.overflowPage()
	goesBefore := func(s *overflowSearch) bool { return s.shelf.tasks > 0 && s.shelf.placeholder.before(sh.placeholder) }
	if slices.ContainsFunc(k.owner.searches, goesBefore) { // the priorities of an owner get the room by their ranks
		return false
	}
	return pressure+page*(1+shelfWeight) < threeQuarters(pg.core.opt.MaxWarmTasks) ||
		len(k.owner.byKey) <= page && pressure < pg.core.opt.MaxWarmTasks ||
		k.owner.len == k.len
}

// refillOverflows is refillOverflow for all priorities of an owner.
func (pg *Pager) refillOverflows(f *function, owner string) {
	if h := f.queue.find(owner); h != nil {
		for _, search := range h.searches {
			pg.refillOverflow(search.shelf)
		}
	}
}

func (pg *Pager) refillOverflow(sh *shelf) {
	if sh.tasks > 0 && pg.hasRoomForOverflow(sh, pg.pressure()) {
		pg.want(sh)
	}
	sh.search.wake()
}

// overflowRange returns what to read of an overflow, or false if that is nothing.
func (pg *Pager) overflowRange(sh *shelf, pressure int) (_ task.ColdRange, reads bool) {
	hasRoom := pg.hasRoomForOverflow(sh, pressure)
	if sh.from == (task.Place{}) { // without room, this only finds where it begins: earlier tasks need not wait for it
		sh.search.reading = nil
		return task.ColdRange{Limit: btoi(hasRoom)*pg.overflowPage() + 1}, true
	}
	searched, searches := sh.search.nextRange(hasRoom)
	if searches {
		return searched, true
	}
	return task.ColdRange{From: sh.from, Limit: pg.overflowPage() + 1}, hasRoom
}
