package balance

import (
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// One index has all cold tasks by the time at which they are due or expire. One scan follows the clock
// through it. After each page it waits for the write that makes those tasks cold again.

// wakeIndex is the position of that scan.
type wakeIndex struct {
	cursor
	due  bool // the next page is wanted
	page int  // how many tasks to read next
}

// add notes an evicted task; first says that there is no other.
func (w *wakeIndex) add(p task.Place, first bool) {
	w.added = minPlace(w.added, p)
	w.from = minPlace(w.from, p)
	if first {
		w.from = p
	}
}

// early returns how long before their time tasks are read now.
func (pg *Pager) early() time.Duration {
	if pg.pressure() < half(pg.core.opt.MaxWarmTasks) {
		return lookahead
	}
	return 0
}

// nextDeadline returns when Tick must ask for the cold tasks whose time has come; zero: never.
func (pg *Pager) nextDeadline() time.Time {
	if w := &pg.byWake; pg.tasks > 0 && !w.due {
		return time.Unix(0, w.from.At).Add(-pg.core.Clock.Ahead() - pg.early()/2)
	}
	return time.Time{}
}

func (pg *Pager) tick(now time.Time) {
	pg.now = now
	if at := pg.nextDeadline(); !at.IsZero() && !at.After(now) {
		pg.byWake.due = true
	}
}

// loadByWake adds those tasks of a page whose time has come, or nearly.
func (pg *Pager) loadByWake(now time.Time, page []task.ColdRecord) {
	rd, w := pg.read, &pg.byWake
	until, from, used := clock.Nanos(now.Add(pg.core.Clock.Ahead()+pg.early())), afterAll, 0
	for ; used < len(page); used++ {
		r := &page[used]
		if used == rd.query.ByWake.Limit-1 || r.Cut || r.Cold.Wake > until {
			break
		}
		rd.pause = true
		e, passed := pg.load(now, r)
		if !passed {
			break
		}
		if e != nil && pg.wakeOf(e).Sub(now) > lookahead { // the caller has extended its deadline
			pg.offer(e)
		}
	}
	if used < len(page) {
		from = page[used].ByWake()
	}
	w.due = false
	w.from = minPlace(from, w.added)
	w.page = min(4*used, pg.window()/4, maxPage)
	if w.from == afterAll && pg.tasks > 0 { // the store has lost writes
		for sh := range pg.eachShelf {
			pg.closeShelf(now, sh)
		}
	}
}
