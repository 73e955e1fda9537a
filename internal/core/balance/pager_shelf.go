package balance

import (
	"math"
	"time"

	"reparto/internal/core/task"
)

// cursor is a lower bound of the places of cold tasks in an index.
type cursor struct {
	from task.Place
	// added is the lowest place that was evicted since the read began, which may not have seen it.
	added task.Place
}

// afterAll is a place after all tasks.
var afterAll = task.Place{At: math.MaxInt64, Seq: math.MaxUint64}

func minPlace(a, b task.Place) task.Place {
	if b.Compare(a) < 0 {
		return b
	}
	return a
}

func maxPlace(a, b task.Place) task.Place {
	if b.Compare(a) > 0 {
		return b
	}
	return a
}

// shelf counts the tasks of a task.Shelf that are not in memory. It exists while there are any.
type shelf struct {
	name         task.Shelf
	fn           *function
	tasks, bytes int
	lastSeq      uint64 // none of them has a higher number

	// The other fields are for queues and lines.
	cursor
	placeholder *entry          // stands in the queue at cursor.from; nil unless the shelf is the end of a queue
	ahead       int             // so many tasks may leave the queue before it is worth counting them again
	page        int             // how many tasks to read at once, if that is more than the shelf's share
	wanted      bool            // it is in Pager.wanted, or is being read
	search      *overflowSearch // nil unless the shelf is an overflow
}

// isPlaceholder reports whether an entry of a queue stands for cold tasks.
func (e *entry) isPlaceholder() bool { return e.state == task.None }

// queueShelf returns the name of the shelf that continues the queue of e.
func (e *entry) queueShelf() task.Shelf {
	return task.Shelf{Function: e.fn.name, Owner: e.task.Owner, Key: e.task.Key, Priority: e.task.Priority}
}

// placeOf returns the place of a queued task. It has no part for the priority, so it stays valid if
// Options.Aging changes.
func (pg *Pager) placeOf(e *entry) task.Place {
	return task.Place{At: max(e.rank-pg.core.rankOf(&e.task, time.Unix(0, 0)), 0), Seq: e.seq, ID: e.task.ID}
}

// eachShelf yields the shelves in any order. The caller may close them meanwhile.
func (pg *Pager) eachShelf(yield func(*shelf) bool) {
	for _, f := range pg.core.functions {
		for _, sh := range f.shelves {
			if !yield(sh) {
				return
			}
		}
	}
}

// openShelf returns a shelf, and creates it if necessary. The placeholder of a new one is put at
// from; near is a task of its queue that is close to that, or nil.
func (pg *Pager) openShelf(f *function, name task.Shelf, from task.Place, near *entry) *shelf {
	if sh := f.shelves[name]; sh != nil {
		return sh
	}
	name = name.Clone()
	sh := &shelf{name: name, fn: f, cursor: cursor{from, afterAll}}
	if f.shelves == nil {
		f.shelves = map[task.Shelf]*shelf{}
	}
	f.shelves[name] = sh
	pg.shelves++
	pg.lineShelves += btoi(name.OfLine())
	pg.keyShelves += btoi(ofKey(name))
	if name.Delayed() || name.OfLine() {
		return sh
	}
	sh.placeholder = &entry{
		fn: f, d: &durable{}, task: task.Task{
			Function: f.name, Owner: name.Owner, Key: name.Key, Priority: name.Priority,
		},
	}
	pg.rankPlaceholder(sh)
	if near != nil && !near.sharesQueue(sh.placeholder) {
		near = nil
	}
	f.queue.insert(sh.placeholder, near)
	if name.Key == overflowKey {
		pg.overflows = append(pg.overflows, sh)
		sh.search = newOverflowSearch(pg, sh)
		owner := sh.placeholder.key.owner
		owner.searches = append(owner.searches, sh.search)
	}
	return sh
}

// ofKey reports whether a shelf is that of one key.
func ofKey(name task.Shelf) bool { return name.Key != "" && name.Key != overflowKey }

// closeShelf removes a shelf that has no tasks left, whatever its counts say.
func (pg *Pager) closeShelf(now time.Time, sh *shelf) {
	f := sh.fn
	pg.count(sh, -sh.tasks, -sh.bytes)
	delete(f.shelves, sh.name)
	pg.shelves--
	pg.lineShelves -= btoi(sh.name.OfLine())
	pg.keyShelves -= btoi(ofKey(sh.name))
	if sh.name.Key == overflowKey {
		pg.closeOverflow(now, sh)
	}
	if sh.placeholder != nil {
		f.queue.remove(sh.placeholder)
		pg.core.assignWaiting(now, f)
	} else if sh.name.OfLine() {
		pg.reviewShelf(now, sh)
	}
	pg.core.dropIfUnused(f)
}

func (sh *shelf) closed() bool { return sh.fn.shelves[sh.name] != sh }

// beyondPlaceholder returns how many tasks the queues must count in addition to the placeholder.
func (sh *shelf) beyondPlaceholder() int { return max(sh.tasks-1, 0) }

// count adds tasks to a shelf and to all counts that include it.
func (pg *Pager) count(sh *shelf, tasks, bytes int) {
	before := sh.beyondPlaceholder()
	sh.tasks += tasks
	sh.bytes += bytes
	pg.tasks += tasks
	pg.core.counts.durables += tasks
	sh.fn.tasks += tasks
	pg.core.Quotas.Add(sh.name.Owner, tasks, bytes)
	if sh.placeholder == nil {
		pg.core.counts.scheduled += tasks
		sh.fn.scheduled += tasks
		return
	}
	pg.core.counts.queued += tasks
	k := sh.placeholder.key
	for _, l := range [...]*backlog{&k.backlog, &k.owner.backlog, &sh.fn.queue.backlog} {
		l.len += sh.beyondPlaceholder() - before
		l.bytes += bytes
	}
}

func (pg *Pager) rankPlaceholder(sh *shelf) {
	h, since := sh.placeholder, time.Unix(0, sh.from.At)
	h.rank = pg.core.rankOf(&h.task, since)
	h.seq = sh.from.Seq
	h.accepted = since
	if sh.from.At == 0 { // nothing was read yet
		h.accepted = pg.now
	}
}

// movePlaceholder sets the lower bound of a shelf. near is as in resort.
func (pg *Pager) movePlaceholder(sh *shelf, from task.Place, near *entry) {
	sh.from, sh.ahead = from, 0
	pg.rankPlaceholder(sh)
	sh.placeholder.resort(near)
}

// sharesQueue reports whether e is in the queue that the other entry belongs in.
func (e *entry) sharesQueue(other *entry) bool {
	return e.key != nil && (e.state == task.Queued || e.isPlaceholder()) && e.fn == other.fn &&
		e.key.name == other.task.Key && e.task.Owner == other.task.Owner && e.queueIndex() == other.queueIndex()
}

// resort moves e to the place in its queue that its rank gives it. That is quickest if the place is
// beside near, which may be any task or nil.
func (e *entry) resort(near *entry) {
	if near == nil || near == e || !near.sharesQueue(e) {
		near = e.prev
		if near == nil {
			near = e.next
		}
	}
	e.key.remove(e)
	e.key.insert(e, near)
}

// coldAhead estimates how many cold tasks of its queue are before e, less the placeholder.
func (e *entry) coldAhead() int {
	name := e.queueShelf()
	name.Key = e.key.name
	sh := e.fn.shelves[name]
	switch {
	case sh == nil || e.before(sh.placeholder):
		return 0
	case e.seq <= sh.from.Seq || e.seq > sh.lastSeq:
		return sh.beyondPlaceholder()
	}
	return int(float64(sh.beyondPlaceholder()) * float64(e.seq-sh.from.Seq) / float64(sh.lastSeq-sh.from.Seq))
}

// coldBehind returns how many more tasks than entries one queue of the key has.
func (k *keyQueue) coldBehind(index int) int {
	if k.owner == nil || len(k.owner.fn.shelves) == 0 {
		return 0
	}
	f := k.owner.fn
	sh := f.shelves[task.Shelf{
		Function: f.name, Owner: k.owner.name, Key: k.name, Priority: task.Urgent + index%priorities,
	}]
	if sh == nil || sh.placeholder.queueIndex() != index {
		return 0
	}
	return sh.beyondPlaceholder()
}
