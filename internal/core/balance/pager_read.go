package balance

import (
	"cmp"
	"math"
	"slices"
	"time"

	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

const (
	minPage, maxPage = 2, 4096 // tasks of one range
	// One read has at most so many shelves, and ends with the shelf that exceeds so many tasks.
	maxReadShelves, maxReadTasks = 512, 4096
)

// coldRead is a read that is under way. Writes go on meanwhile.
type coldRead struct {
	query   task.ColdQuery
	shelves []*shelf // those of query
	// gone holds the tasks that have left memory since it began. It may have their earlier records.
	gone map[string]struct{}
	void bool // its result must not be used

	last    *entry // the task that was queued last: the next one probably belongs beside it
	emptied []*shelf
	pause   bool // see Loaded
}

// loadOrder returns the indices of the shelves. The overflows come last, by their ranks: the first search that finds
// keys may leave no room for the others.
func (rd *coldRead) loadOrder() []int {
	order, ranks := make([]int, len(rd.shelves)), make([]int64, len(rd.shelves))
	for i, sh := range rd.shelves {
		order[i], ranks[i] = i, math.MinInt64
		if sh.search != nil {
			ranks[i] = sh.search.rank()
		}
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(ranks[a], ranks[b]) })
	return order
}

func (pg *Pager) want(sh *shelf) {
	if !sh.wanted {
		sh.wanted = true
		pg.wanted = append(pg.wanted, sh)
	}
}

func (pg *Pager) voidRead() {
	if pg.read != nil {
		pg.read.void = true
	}
}

// pageRoom returns how many tasks the pages of all shelves may have together: half of the window,
// unless memory is short. They never get less than a part of the headroom, so that a function whose tasks
// fill the memory does not make another's backlog slow.
func (pg *Pager) pageRoom() int {
	free := pg.core.opt.MaxWarmTasks - max(pg.pressure(), pg.core.Warm())
	return min(pg.window()/2, max(free, pg.core.opt.headroom())/4)
}

// pageOf returns how many tasks are read from a shelf at once.
func (pg *Pager) pageOf(sh *shelf) int {
	room := pg.pageRoom()
	return min(max(room/pg.shelves, min(sh.page, room), minPage), maxPage)
}

// leftQueue asks for more tasks if the queue that a durable task has left is running low.
func (pg *Pager) leftQueue(e *entry) {
	if sh := e.fn.shelves[e.queueShelf()]; sh != nil && !sh.wanted {
		sh.ahead--
		if sh.ahead <= pg.pageOf(sh)/2 {
			pg.refill(sh)
		}
	}
	if len(pg.overflows) > 0 {
		pg.refillOverflows(e.fn, e.task.Owner)
	}
}

// refill counts up to a page of the tasks before the placeholder, and asks for more if they are few.
func (pg *Pager) refill(sh *shelf) {
	page := pg.pageOf(sh)
	sh.ahead = 0
	for e := sh.placeholder.prev; e != nil && sh.ahead < page; e = e.prev {
		sh.ahead++
	}
	if sh.ahead <= page/2 {
		pg.want(sh)
	}
}

// nextBesideCold is the rest of next if the turn has come to a placeholder.
func (pg *Pager) nextBesideCold(placeholder *entry, of queueSet, limit ring.Capacity) *entry {
	pg.want(placeholder.fn.shelves[placeholder.queueShelf()])
	return placeholder.fn.queue.head(of&^durableQueues, limit)
}

// WantsRead reports whether Query has something to ask for.
func (pg *Pager) WantsRead() bool {
	return (len(pg.wanted) > 0 || pg.byWake.due) && pg.read == nil && !pg.unsure
}

// LimitReads makes the next queries ask for about so many tasks of the shelves, and as many by their times. That is
// for a store that can't read more in time.
func (pg *Pager) LimitReads(tasks int) { pg.readLimit = max(tasks, minPage) }

// Query returns what must be read from the store, with the cold tasks among ids. It returns nil
// if that is nothing, or if the last write has failed. Otherwise call Loaded or NotLoaded before
// the next call.
func (pg *Pager) Query(ids []string) *task.ColdQuery {
	if pg.unsure {
		return nil
	}
	rd := &coldRead{query: task.ColdQuery{IDs: ids}, gone: map[string]struct{}{}}
	most := cmp.Or(pg.readLimit, math.MaxInt32)
	maxShelves, maxTasks := min(most, maxReadShelves), min(most, maxReadTasks)
	for tasks := 0; len(pg.wanted) > 0 && len(rd.shelves) < maxShelves && tasks < maxTasks; {
		sh := pg.wanted[0]
		pg.wanted[0], pg.wanted = nil, pg.wanted[1:]
		tasksOfPage, reads := pg.rangeOf(sh, tasks)
		if !reads {
			sh.wanted = false
			continue
		}
		tasksOfPage.Limit = min(tasksOfPage.Limit-1, most) + 1
		sh.added = afterAll
		tasks += tasksOfPage.Limit - 1
		rd.shelves = append(rd.shelves, sh)
		rd.query.Shelves = append(rd.query.Shelves, task.ShelfRange{Shelf: sh.name, ColdRange: tasksOfPage})
	}
	if w := &pg.byWake; w.due {
		w.added, rd.query.ByWake = afterAll, task.ColdRange{From: w.from, Limit: min(max(w.page, minPage), most) + 1}
	}
	if len(rd.shelves)+rd.query.ByWake.Limit+len(ids) == 0 {
		return nil
	}
	pg.read = rd
	return &rd.query
}

// rangeOf returns what to read of a shelf beside so many other tasks, or false if that is nothing. The last task of a
// full range only shows where the next one begins.
func (pg *Pager) rangeOf(sh *shelf, others int) (_ task.ColdRange, reads bool) {
	if sh.closed() {
		return task.ColdRange{}, false
	}
	if sh.search != nil {
		return pg.overflowRange(sh, pg.pressure()+others)
	}
	page := pg.pageOf(sh)
	if sh.name.OfLine() && sh.fn.lined() {
		page = pg.linePage(sh)
		if page == 1 && sh.from == (task.Place{}) { // the first task is probably warm, so find where the shelf begins
			page = 0
		}
	}
	return task.ColdRange{From: sh.from, Limit: page + 1}, true
}

// NotLoaded reports that the read has failed. The next Query asks again.
func (pg *Pager) NotLoaded() {
	pg.wanted = append(pg.wanted, pg.read.shelves...)
	pg.read = nil
}

// Loading is the result of Loaded.
type Loading struct {
	// Pause says that the next read should wait for the next write, which makes room for it.
	Pause bool
	// Absent holds those of the IDs that are neither in memory nor cold. Ask again for any other
	// that Find does not find.
	Absent map[string]bool
}

// Loaded adds the tasks that the store has returned for the last Query. The records must have
// wall-clock times, as for Restore.
func (pg *Pager) Loaded(now time.Time, p *task.ColdPages) (l Loading) {
	rd := pg.read
	if rd.void {
		pg.NotLoaded()
		return l
	}
	pg.now = now
	pg.core.deferAssigning()
	for _, i := range rd.loadOrder() {
		pg.loadShelf(now, rd.shelves[i], p.Shelves[i], rd.query.Shelves[i].Limit)
	}
	if rd.query.ByWake.Limit > 0 {
		pg.loadByWake(now, p.ByWake)
	}
	for i := range p.ByID {
		if e, _ := pg.load(now, &p.ByID[i]); e != nil {
			pg.lingering = append(pg.lingering, e.ref)
		}
	}
	for _, sh := range rd.emptied {
		if sh.tasks == 0 && !sh.closed() {
			pg.closeShelf(now, sh)
		}
	}
	pg.read = nil
	pg.core.assignDeferred(now)
	l.Pause, l.Absent = rd.pause, map[string]bool{}
	for _, id := range rd.query.IDs {
		if _, gone := rd.gone[id]; !gone && !pg.core.tasks.byID[id].isUnsettled() {
			l.Absent[id] = true
		}
	}
	return l
}

// loadShelf adds a page of a shelf, and moves the placeholder behind it.
func (pg *Pager) loadShelf(now time.Time, sh *shelf, page []task.ColdRecord, limit int) {
	rd, from := pg.read, afterAll
	sh.wanted = false
	if sh.closed() {
		return
	}
	if sh.search != nil && sh.search.reading != nil {
		sh.search.load(now, page, limit)
		pg.refillOverflow(sh)
		return
	}
	pg.adaptPage(sh)
	for i := range page {
		if i == limit-1 || page[i].Cut {
			from = page[i].OnShelf()
			pg.countIfUncounted(sh, &page[i])
		} else if _, passed := pg.load(now, &page[i]); !passed {
			from = page[i].OnShelf()
			break
		}
	}
	from = minPlace(from, sh.added)
	if from == afterAll || sh.tasks == 0 {
		pg.closeShelf(now, sh)
		return
	}
	if sh.name.OfLine() {
		sh.from = from
		rd.pause = rd.pause || !sh.fn.lined()
		pg.reviewShelf(now, sh)
		return
	}
	pg.movePlaceholder(sh, from, rd.last)
	if sh.name.Key == overflowKey {
		pg.unpark(now, sh, from)
		sh.search.headMoved()
		pg.refillOverflows(sh.fn, sh.name.Owner)
		rd.pause = true
		return
	}
	pg.followBig(sh)
	pg.refill(sh)
	pg.core.assignWaiting(now, sh.fn)
}

// countIfUncounted keeps a shelf open for a task that was seen on it, even if its count is too low.
func (pg *Pager) countIfUncounted(sh *shelf, r *task.ColdRecord) {
	if _, gone := pg.read.gone[r.ID]; sh.tasks == 0 && !gone && !pg.core.Knows(r.ID) {
		pg.count(sh, 1, r.Cold.Bytes)
	}
}

// adaptPage gives a shelf more than its share while workers take its tasks faster than they are read.
func (pg *Pager) adaptPage(sh *shelf) {
	if ranDry := sh.placeholder != nil && sh.placeholder.prev == nil && sh.from.At > 0; ranDry {
		sh.page = min(4*pg.pageOf(sh), pg.pageRoom()/len(pg.read.shelves))
	} else {
		sh.page -= sh.page / 8
	}
}

// followBig puts the placeholder behind the big tasks of its key if these are more than a page.
// Otherwise a worker that does not accept them would have all of them read.
func (pg *Pager) followBig(sh *shelf) {
	h := sh.placeholder
	k, bigOnes := h.key, h.key.at(h.task.Priority-task.Urgent+3*priorities)
	big := bigOnes != nil && bigOnes.len-btoi(h.big) > pg.pageOf(sh)
	if big != h.big {
		k.remove(h)
		h.big = big
		h.size = int32(btoi(big) * (sh.fn.ring.Limit() + 1))
		k.insert(h, k.at(h.queueIndex()).tail)
		sh.fn.queue.refresh(k)
	}
}

// load adds a cold task unless it is in memory, or was during the read. passed is false if it must
// be read again: a new task with its ID is being written, perhaps one that a client has repeated.
func (pg *Pager) load(now time.Time, r *task.ColdRecord) (e *entry, passed bool) {
	rd := pg.read
	if _, gone := rd.gone[r.ID]; gone || pg.core.Writes.leftovers.Has(r.ID) {
		return nil, true
	}
	pg.core.ForgetKept(r.ID)
	switch other := pg.core.tasks.byID[r.ID]; {
	case other == nil:
	case other.d != nil:
		rd.pause = rd.pause || other.d.stored == task.None
		return nil, other.d.stored != task.None
	default:
		pg.core.giveUpID(other)
	}
	inQueue := r.State == task.Queued && !r.Cold.Shelf.Delayed()
	if inQueue && r.Run().Place.Since == 0 {
		r.Due = time.Unix(0, r.Cold.At).Add(pg.core.Clock.Ahead())
	}
	pg.loadingBytes = max(r.Cold.Bytes, 1)
	pg.loadingLine = r.Cold.Shelf.OfLine()
	e = pg.core.tasks.get(pg.core.Restore(now, &r.Record, now))
	pg.loadingBytes = 0
	if inQueue && e.hasRunPlace() { // the index decides, since the clock may have been set
		e.rank = pg.core.rankOf(&e.task, time.Unix(0, r.Cold.At))
	}
	pg.setIndexEntry(e, new(r.Cold))
	e.d.wasCold = true
	sh := e.fn.shelves[r.Cold.Shelf]
	if sh != nil && sh.tasks > 0 {
		pg.uncount(sh, r.Cold.Bytes)
	}
	if e.state == task.Queued {
		pg.placeLoaded(now, e, sh)
	} else if r.Cold.Shelf.OfLine() && !e.fn.lined() && !e.state.Terminal() {
		pg.leaveColdLine(now, e)
	}
	pg.passFreeze(now, e, &r.Record)
	return e, true
}

// giveUpID frees the ID of a submitted task for a stored one. Its client could otherwise stop the queue.
func (s *State) giveUpID(e *entry) {
	delete(s.tasks.byID, e.task.ID)
	e.indexed, e.task.OwnID, e.task.FreshID = false, false, true
}

func (pg *Pager) uncount(sh *shelf, bytes int) {
	bytes = min(bytes, sh.bytes)
	if sh.tasks == 1 {
		bytes = sh.bytes
		pg.read.emptied = append(pg.read.emptied, sh)
	}
	pg.count(sh, -1, -bytes)
}

// placeLoaded moves a task from the end of its queue to its place. sh is its shelf, or nil.
func (pg *Pager) placeLoaded(now time.Time, e *entry, sh *shelf) {
	if sh != nil && sh.name.Key == overflowKey {
		e.fn.queue.remove(e)
		sh.park(e)
		return
	}
	rd := pg.read
	if sh != nil && (rd.last == nil || !rd.last.sharesQueue(e)) {
		rd.last = sh.placeholder
	}
	e.resort(rd.last)
	rd.last = e
	pg.core.assignDue(now, e)
}
