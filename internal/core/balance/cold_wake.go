package balance

import (
	"math"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// One index has all cold tasks by the time at which they are due or expire. The main scan follows the
// clock through it, and never waits for room: it skips the tasks of a function that has none. That
// function then lags, with a scan of its own, which continues when there is room. One more scan ends the
// skipped tasks whose deadline has passed. A page advances every scan that stands within it.

// expiryPause is the least time between two scans for deadlines.
const expiryPause = time.Second

// wakeScan is a position in the index.
type wakeScan struct {
	from task.Place
	page int // how many tasks to read next
}

// wakeIndex has the scans. No cold task is before both main and the scan of its function.
type wakeIndex struct {
	main wakeScan
	// next is the scan whose page is wanted or being read, or nil.
	next *wakeScan
	// began is main.from at the start of that read, and added is as in cursor.
	began, added task.Place

	lagging []*function // those with function.lag
	expiry  expiryScan
	turn    int
}

// expiryScan looks for skipped tasks whose deadline has passed.
type expiryScan struct {
	wakeScan
	since     time.Time // zero unless it is under way
	notBefore time.Time
	deadline  int64 // the earliest of the tasks that were skipped since it last began, as in task.Cold.Wake
}

// add notes an evicted task; first says that there is no other.
func (w *wakeIndex) add(p task.Place, first bool) {
	if w.added, w.main.from = minPlace(w.added, p), minPlace(w.main.from, p); first {
		w.main.from = p
	}
}

// firstOf returns a lower bound of the places of a function's cold tasks.
func (w *wakeIndex) firstOf(f *function) task.Place {
	if f.lag == nil {
		return w.main.from
	}
	return minPlace(f.lag.from, w.main.from)
}

// skip leaves a task of f in the store.
func (w *wakeIndex) skip(f *function, r *task.ColdRecord) {
	if len(w.lagging) == 0 {
		w.expiry = expiryScan{deadline: math.MaxInt64}
	}
	if f.lag == nil {
		f.lag, w.lagging = &wakeScan{from: afterAll}, append(w.lagging, f)
	}
	f.lag.from, w.expiry.deadline = minPlace(f.lag.from, r.ByWake()), min(w.expiry.deadline, nanos(r.Deadline))
}

// endLags ends the scans that have reached the main one, or have nothing left to find.
func (w *wakeIndex) endLags() {
	w.lagging = slices.DeleteFunc(w.lagging, func(f *function) bool {
		if len(f.shelves) == 0 || f.lag.from.Compare(w.main.from) >= 0 {
			f.lag = nil
		}
		return f.lag == nil
	})
}

// beginRead returns the range of the wanted page, if there is one.
func (w *wakeIndex) beginRead() task.ColdRange {
	if w.next == nil {
		return task.ColdRange{}
	}
	w.began, w.added = w.main.from, afterAll
	return task.ColdRange{From: minPlace(w.next.from, w.main.from), Limit: max(w.next.page, minPage) + 1}
}

// begin starts the scan if a deadline has passed, and reports whether it is under way.
func (x *expiryScan) begin(now time.Time, wall int64, lagging []*function) bool {
	if x.since.IsZero() && x.deadline <= wall && !now.Before(x.notBefore) {
		x.since, x.deadline, x.from = now, math.MaxInt64, afterAll
		for _, f := range lagging {
			x.from = minPlace(x.from, f.lag.from)
		}
	}
	return !x.since.IsZero()
}

// end pauses for at least as long as the scan has taken.
func (x *expiryScan) end(now time.Time) {
	x.since, x.notBefore = time.Time{}, now.Add(max(now.Sub(x.since), expiryPause))
}

// early returns how long before their time tasks are read now.
func (s *State) early() time.Duration {
	if s.pressure() < s.sixteenths(8) {
		return lookahead
	}
	return 0
}

// timeOf returns when the next page of a scan is needed.
func (s *State) timeOf(scan *wakeScan) time.Time {
	return time.Unix(0, scan.from.At).Add(-s.wall.ahead() - s.early()/2)
}

// coldDeadline returns when Tick must ask for the cold tasks whose time has come; zero: never.
func (s *State) coldDeadline() (at time.Time) {
	w := &s.cold.byWake
	if s.cold.tasks == 0 || w.next != nil {
		return at
	}
	if at = s.timeOf(&w.main); s.cold.awaitsRoom() && s.cold.reviewAt.Before(at) {
		return s.cold.reviewAt
	}
	return at
}

// tickCold gives the next read to one of the scans that can continue, in turn.
func (s *State) tickCold(now time.Time) {
	w := &s.cold.byWake
	s.cold.now = now
	if at := s.coldDeadline(); at.IsZero() || at.After(now) {
		return
	}
	if w.endLags(); len(s.cold.shelvesWait) > 0 {
		s.resumeShelves()
	}
	scans := []*wakeScan{&w.main}
	if len(w.lagging) > 0 && w.expiry.begin(now, nanos(s.Wall(now)), w.lagging) {
		scans = append(scans, &w.expiry.wakeScan)
	}
	for _, f := range w.lagging {
		if s.hasRoomForDue(f) {
			scans = append(scans, f.lag)
		}
	}
	scans = slices.DeleteFunc(scans, func(scan *wakeScan) bool { return s.timeOf(scan).After(now) })
	if s.cold.reviewAt = now.Add(noRoomPause); len(scans) > 0 {
		w.next, w.turn = scans[w.turn%len(scans)], w.turn+1
	}
}

// loadByWake takes a page, and advances the scans.
func (s *State) loadByWake(now time.Time, page []task.ColdRecord) {
	w, start := &s.cold.byWake, s.cold.read.query.ByWake.From
	covered := map[*wakeScan]task.Place{}
	for _, f := range w.lagging {
		if start.Compare(f.lag.from) <= 0 { // it lags again from the first task that this page skips
			covered[f.lag], f.lag.from = f.lag.from, afterAll
		}
	}
	used, end := s.loadDue(now, page), afterAll
	if used < len(page) {
		end = page[used].ByWake()
	}
	for scan, before := range covered {
		scan.from = minPlace(scan.from, maxPlace(before, end))
	}
	w.main.from = minPlace(maxPlace(w.began, end), w.added)
	if x := &w.expiry; !x.since.IsZero() && start.Compare(x.from) <= 0 {
		if x.from = maxPlace(x.from, end); x.from.Compare(w.main.from) >= 0 {
			x.end(now)
		}
	}
	w.next.page = min(4*used, s.window()/4, maxPage)
	w.next, s.cold.reviewAt = nil, now
	if w.endLags(); w.main.from == afterAll && len(w.lagging) == 0 && s.cold.tasks > 0 { // the store has lost writes
		for sh := range s.eachShelf {
			s.closeShelf(now, sh)
		}
	}
}

// loadDue adds or skips those tasks of a page whose time has come, or nearly, and returns their number.
func (s *State) loadDue(now time.Time, page []task.ColdRecord) int {
	rd, w := s.cold.read, &s.cold.byWake
	until := nanos(now.Add(s.wall.ahead() + s.early()))
	for i := range page {
		r := &page[i]
		if i == rd.query.ByWake.Limit-1 || r.Cut || r.Cold.Wake > until {
			return i
		}
		// A task that expires needs memory only until the next write.
		if f := s.functions[r.Function]; nanos(r.Deadline) > until && s.mustSkip(f, r) {
			if w.skip(f, r); f.lag == w.next {
				return i
			}
			continue
		}
		rd.pause = true
		e, passed := s.load(now, r)
		if !passed {
			return i
		}
		if e == nil {
			continue
		}
		if s.noteDue(e); e.wake().Sub(now) > lookahead { // the caller has extended its deadline
			s.offer(e)
		}
	}
	return len(page)
}

// mustSkip reports whether a cold task has no room, or follows one of f that had none. f may be nil.
func (s *State) mustSkip(f *function, r *task.ColdRecord) bool {
	if _, gone := s.cold.read.gone[r.ID]; gone || f == nil || len(f.shelves) == 0 || s.Knows(r.ID) {
		return false
	}
	return !s.hasRoomForDue(f) || f.lag != nil && f.lag.from.Compare(r.ByWake()) < 0
}
