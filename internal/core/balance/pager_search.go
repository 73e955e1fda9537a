package balance

import (
	"slices"
	"strings"
	"time"

	"reparto/internal/core/task"
)

// minSearchPage is the smallest number of tasks in one read of a search.
const minSearchPage = 16

// overflowSearch finds the tasks of an overflow that could start now. Without it, keys that are at their limits would
// fill the memory, and all other keys would wait behind them. It works while few keys in memory are ready, and
// writes nothing. Two cursors take turns:
//
//   - The frontier meets each task once. It takes those whose keys have room, and skips the others.
//   - The sweep returns to the skipped tasks of hungry keys: those that are under their limits, with an empty queue.
//     While no key is ready, it moves forwards until no hungry key is ahead, so one sweep serves many keys.
//
// Neither takes a task before an earlier one of its key. The places in this type have no IDs, to save memory.
type overflowSearch struct {
	pager *Pager
	shelf *shelf

	// skipped has every key that still has a task in the overflow before the frontier, and may have further keys.
	// hungry has the skipped keys that could start a task now.
	skipped, hungry map[string]*skippedKey

	frontier, sweep searchCursor
	explored        bool       // no task is beyond the frontier
	sweeps          int        // the number of the present sweep, from 1
	sweepBegan      task.Place // the present sweep has met all tasks from here to its cursor
	tookAt          int64      // the task.Place.At of the task that the search has taken last

	// reading is the cursor for which the shelf was last read. It is nil if the pager last read the head of the
	// overflow.
	reading *searchCursor
	// The latest read begins at readFrom, and is complete up to readValid. At readValid, a write has added a task
	// during the read.
	readFrom, readValid task.Place
	sweptLast           bool // the frontier has the next turn
}

type searchCursor struct {
	at   task.Place
	page int // how many tasks to read next
}

// skippedKey says where the tasks of one key are in an overflow.
type skippedKey struct {
	first task.Place // the key has no task before this place
	last  task.Place // the key has no task between this place and the frontier
	sweep int        // the number of the latest sweep that has skipped a task of the key
}

func withoutID(p task.Place) task.Place { return task.Place{At: p.At, Seq: p.Seq} }

func newOverflowSearch(pg *Pager, sh *shelf) *overflowSearch {
	s := &overflowSearch{pager: pg, shelf: sh}
	s.reset()
	return s
}

// reset forgets where the tasks are. A read that is under way must not be used.
func (s *overflowSearch) reset() {
	s.pager.skippedKeys -= len(s.skipped)
	s.skipped, s.hungry = map[string]*skippedKey{}, map[string]*skippedKey{}
	s.frontier, s.explored = searchCursor{at: withoutID(s.shelf.from)}, false
	s.beginSweep(task.Place{})
}

func (s *overflowSearch) beginSweep(from task.Place) {
	s.sweeps++
	s.sweepBegan = from
	s.sweep = searchCursor{at: from, page: min(s.sweep.page, minSearchPage*len(s.hungry))}
}

// queued counts the queued durable tasks of a key that have the overflow's priority. If the key has a shelf of its own,
// that shelf counts as one task.
func (s *overflowSearch) queued(k *keyQueue) (n int) {
	for i, q := range k.each {
		if durableQueues>>i&1 == 1 && i%priorities == s.shelf.name.Priority-task.Urgent {
			n += q.len
		}
	}
	return n
}

// review adds a key to the hungry keys or removes it, after the key's queues or its gate have changed.
func (s *overflowSearch) review(k *keyQueue) {
	sk := s.skipped[k.name]
	if sk != nil && s.isHungry(k) {
		s.hungry[k.name] = sk
	} else {
		delete(s.hungry, k.name)
	}
	s.wake()
}

func (s *overflowSearch) isHungry(k *keyQueue) bool {
	return !s.shelf.fn.queue.keyClosed(k) && s.queued(k) == 0
}

// ready counts the keys in memory that could start a durable task of the shelf's priority.
func (s *overflowSearch) ready() int {
	return int(s.shelf.placeholder.key.owner.readyKeys[s.shelf.name.Priority-task.Urgent])
}

// needsKeys reports whether the search should bring more keys into memory, because fewer than the given number are
// ready, and no other search goes first.
func (s *overflowSearch) needsKeys(keys int) bool {
	return s.lacksKeys(keys) && !slices.ContainsFunc(s.shelf.placeholder.key.owner.searches, s.yieldsTo)
}

// lacksKeys reports whether fewer than the given number of keys are ready. If many overflows have used up the memory,
// one ready key of the owner is enough, at any priority.
func (s *overflowSearch) lacksKeys(keys int) bool {
	pg := s.pager
	inMemory := pg.core.counts.waitingDurables() - pg.tasks
	if inMemory >= threeQuarters(pg.core.opt.MaxWarmTasks)+max(pg.window()/2, minSearchPage) {
		return s.shelf.placeholder.key.owner.readyKeys == [priorities]int32{}
	}
	return s.ready() < keys
}

// enoughKeys returns the number of ready keys from which a search begins no read.
func (s *overflowSearch) enoughKeys() int { return s.pager.overflowPage()/2 + 1 }

// yieldsTo reports whether the backlog of a higher priority waits for slots. Any key that this search added would get
// turns, and its tasks would overtake that backlog. Tasks that have aged enough may do so.
func (s *overflowSearch) yieldsTo(other *overflowSearch) bool {
	goesFirst := other.shelf.name.Priority < s.shelf.name.Priority && other.rank() < s.rank()
	return goesFirst && other.shelf.tasks > 0 && !other.lacksKeys(other.enoughKeys())
}

// rank estimates the rank of the tasks that leave the overflow next. The head alone stands still in a full memory.
func (s *overflowSearch) rank() int64 {
	since := time.Unix(0, max(s.shelf.from.At, s.tookAt))
	return s.pager.core.rankOf(&s.shelf.placeholder.task, since)
}

// reviewKey updates the owner's counts of ready keys and its searches, after the queues or the gate of a named key have
// changed.
func (h *ownerQueue) reviewKey(k *keyQueue, closed bool) {
	var ready uint8
	for queues := k.occupied & durableQueues; queues != 0 && !closed; queues >>= priorities {
		ready |= uint8(queues & classQueues)
	}
	if ready != k.readyPriorities {
		for i := range h.readyKeys {
			h.readyKeys[i] += int32(ready>>i&1) - int32(k.readyPriorities>>i&1)
		}
		k.readyPriorities = ready
	}
	for _, search := range h.searches {
		search.review(k)
	}
}

// wake asks for a read if the search has work.
func (s *overflowSearch) wake() {
	if !s.shelf.wanted && s.due() {
		s.pager.want(s.shelf)
	}
}

func (s *overflowSearch) due() bool {
	fewAreReady := s.needsKeys(s.enoughKeys())
	return fewAreReady && (len(s.hungry) > 0 || s.mayExplore())
}

// mayExplore reports whether the frontier may move on. Under a rate limit, each key that has started a task stays in
// memory. So the frontier stops while memory is full and the function's keys take a quarter of it.
func (s *overflowSearch) mayExplore() bool {
	if s.explored || s.manyAreHungry() {
		return false
	}
	core := s.pager.core
	most := core.opt.MaxMemory
	return most == 0 || s.shelf.fn.queue.named*keyBytes < most/4 || core.memoryUsed() < most
}

// manyAreHungry reports whether the search knows enough hungry keys. Stopping there bounds the size of skipped, because
// each skipped key that is not hungry has a queue in memory anyway.
func (s *overflowSearch) manyAreHungry() bool {
	return len(s.hungry) >= max(s.pager.window(), minSearchPage)
}

// added records that a write has put a task into the overflow, so that the frontier or a sweep will find it.
func (s *overflowSearch) added(key string, place task.Place) {
	place = withoutID(place)
	if place.Compare(s.readFrom) >= 0 {
		s.readValid = minPlace(s.readValid, place)
	}
	passed := place.Compare(s.frontier.at) < 0
	if s.skipped[key] != nil || passed && !s.manyAreHungry() {
		s.skip(key, place)
	} else {
		s.frontier.at = minPlace(s.frontier.at, place)
		s.explored = false
	}
	s.wake()
}

// skip records a task that stays in the overflow.
func (s *overflowSearch) skip(key string, place task.Place) {
	sk := s.skipped[key]
	if sk == nil {
		key = strings.Clone(key)
		sk = &skippedKey{first: place}
		s.skipped[key], s.hungry[key] = sk, sk
		s.pager.skippedKeys++
		if k := s.findKey(key); k != nil {
			s.review(k)
		}
	}
	sk.first, sk.last = minPlace(sk.first, place), maxPlace(sk.last, place)
	if place.Compare(s.sweep.at) < 0 {
		sk.sweep = s.sweeps
	}
}

func (s *overflowSearch) findKey(key string) *keyQueue {
	return s.shelf.fn.queue.findKey(s.shelf.name.Owner, key)
}

// headMoved moves the frontier past the tasks that the pager has just read from the head of the overflow.
func (s *overflowSearch) headMoved() {
	s.frontier.at = maxPlace(s.frontier.at, withoutID(s.shelf.from))
}

// headTook records that the pager has taken a task from the head of the overflow. If that was the last skipped task of
// its key, the search forgets the key.
func (s *overflowSearch) headTook(key string, place task.Place) {
	sk := s.skipped[key]
	if sk != nil && sk.last.Compare(withoutID(place)) <= 0 {
		s.forget(key)
	}
}

func (s *overflowSearch) forget(key string) {
	delete(s.skipped, key)
	delete(s.hungry, key)
	s.pager.skippedKeys--
}

// nextRange returns the range that the search reads next. It returns false if the search has no work, or if the pager
// should read the head of the overflow instead: the two alternate while the head has room.
func (s *overflowSearch) nextRange(headHasRoom bool) (_ task.ColdRange, reads bool) {
	headsTurn := headHasRoom && s.reading != nil
	s.reading = nil
	if headsTurn || !s.due() {
		return task.ColdRange{}, false
	}
	frontiersTurn := s.sweptLast && s.mayExplore()
	switch {
	case !frontiersTurn && s.aimSweep():
		s.reading = &s.sweep
	case s.mayExplore():
		s.reading = &s.frontier
	default:
		return task.ColdRange{}, false
	}
	s.sweptLast = s.reading == &s.sweep
	s.readFrom, s.readValid = s.reading.at, afterAll
	return task.ColdRange{From: s.readFrom, Limit: min(max(s.reading.page, minSearchPage), s.longestPage()) + 1}, true
}

// longestPage returns the most tasks that one read may have, which bounds its memory.
func (s *overflowSearch) longestPage() int {
	return min(max(s.pager.window()/4, minSearchPage), maxPage)
}

// isAhead reports whether all tasks of a key are at or after the cursor of the sweep.
func (s *overflowSearch) isAhead(sk *skippedKey) bool {
	return sk.sweep != s.sweeps && sk.first.Compare(s.sweepBegan) >= 0
}

// aimSweep moves the sweep to the next hungry key, and reports whether there is one.
func (s *overflowSearch) aimSweep() bool {
	next, earliest := afterAll, afterAll
	for key, sk := range s.hungry {
		ahead := s.isAhead(sk)
		if ahead {
			sk.first = maxPlace(sk.first, s.sweep.at)
		}
		switch {
		case sk.first.Compare(sk.last) > 0:
			s.forget(key)
		case ahead:
			next = minPlace(next, sk.first)
		default:
			earliest = minPlace(earliest, sk.first)
		}
	}
	// While keys wait for slots, those ahead get hungry one by one, and the sweep would never return to the others.
	leavesKeyBehind := s.ready() > 0 && earliest.Compare(next) < 0
	switch {
	case len(s.hungry) == 0:
		return false
	case next == afterAll || leavesKeyBehind:
		s.beginSweep(earliest)
	case next != s.sweep.at:
		s.beginSweep(next)
	}
	return true
}

// load takes or skips the tasks that were read for nextRange, and moves the cursor past them.
func (s *overflowSearch) load(now time.Time, page []task.ColdRecord, limit int) {
	c := s.reading
	if c.at != s.readFrom { // added has moved the frontier back
		return
	}
	end, met := s.readValid, 0
	for ; met < len(page); met++ {
		r := &page[met]
		place := withoutID(r.OnShelf())
		endsRange := met == limit-1 || r.Cut || place.Compare(end) >= 0
		if endsRange || !s.needsKeys(s.pager.overflowPage()) {
			end = minPlace(end, place)
			break
		}
		s.meet(now, r, place)
		c.at = task.Place{At: place.At, Seq: place.Seq + 1}
	}
	c.page = 2 * met
	if c == &s.frontier && end == afterAll {
		s.explored = true // the cursor stays behind the last task, where new tasks will appear
	} else {
		c.at = end
	}
}

// meet takes or skips one task of a page.
func (s *overflowSearch) meet(now time.Time, r *task.ColdRecord, place task.Place) {
	sk := s.skipped[r.Key]
	switch {
	case s.reading == &s.frontier:
		if sk != nil || !s.take(now, r) {
			s.skip(r.Key, place)
		}
	case sk != nil && s.isAhead(sk):
		sk.first, sk.last = place, maxPlace(sk.last, place)
		if !s.take(now, r) {
			sk.sweep = s.sweeps
		}
	}
}

// take moves a task from the overflow to the queue of its key, if the key has room. It returns false unless the task
// has certainly left the overflow.
func (s *overflowSearch) take(now time.Time, r *task.ColdRecord) bool {
	pg := s.pager
	e := pg.core.tasks.byID[r.ID]
	if e.isUnsettled() && e.confirmed() && !e.parked() {
		return true // it was taken before, and keeps its index entry until it changes
	}
	_, gone := pg.read.gone[r.ID]
	if gone || !s.keyHasRoom(now, r) {
		return false
	}
	pg.read.pause = true
	s.tookAt = r.Cold.At
	_, passed := pg.load(now, r)
	e = pg.core.tasks.byID[r.ID]
	if passed && e.isUnsettled() && e.parked() {
		pg.leaveOverflow(now, e)
	}
	return passed
}

// keyHasRoom reports whether the key of a task could start it soon. The more keys are ready, the fewer tasks each gets.
func (s *overflowSearch) keyHasRoom(now time.Time, r *task.ColdRecord) bool {
	k := s.findKey(r.Key)
	if k == nil {
		return true
	}
	f, ownShelf := s.shelf.fn, s.shelf.name
	ownShelf.Key = r.Key
	if f.queue.keyClosed(k) || f.shelves[ownShelf] != nil {
		return false
	}
	room := s.pager.overflowPage() / max(s.ready(), 1)
	if k.rule != nil {
		room = min(room, k.Room(now, k.rule, lookahead))
	}
	return s.queued(k) < max(room, 1)
}
