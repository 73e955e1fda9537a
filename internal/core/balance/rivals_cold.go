package balance

import (
	"slices"

	"reparto/internal/core/task"
)

// The index does not find cold tasks by their keys. So under task.KeepLatest, a task is held until
// all cold ones have been read that may be its older rivals. They are read in order of arrival,
// whatever their priorities, so that memory does not fill with held tasks.

// shelvesOf yields the shelves of all priorities that have tasks of an owner under a key.
func (f *function) shelvesOf(owner, key string) func(func(*shelf) bool) {
	return func(yield func(*shelf) bool) {
		for priority := task.Urgent; priority <= task.Idle; priority++ {
			sh := f.shelves[task.Shelf{Function: f.name, Owner: owner, Key: key, Priority: priority}]
			if sh != nil && sh.tasks > 0 && !yield(sh) {
				return
			}
		}
	}
}

// awaitsCold reports whether a cold task may be an older rival of e.
func (s *State) awaitsCold(e *entry) bool {
	f := e.fn
	if len(f.shelves) == 0 {
		return false
	}
	place := s.placeOf(e)
	if e.failed > 0 || e.rival().started { // else each retry would wait in memory for the whole backlog
		place.At = min(place.At, nanos(s.mayRunSince(s.cold.now, e)))
	}
	for sh := range f.shelvesOf(e.task.Owner, e.task.Key) {
		if e.standing() != reporting || sh.from.Compare(place) < 0 { // a backlog of callbacks stays cold
			return true
		}
	}
	for sh := range f.shelvesOf(e.task.Owner, overflowKey) {
		if e.task.Key != "" && sh.from.Compare(place) < 0 {
			return true
		}
	}
	return f.lineShelf(e.task.Owner, e.task.Key) != nil || s.coldDueBefore(f, e.task.Owner, place)
}

// coldDueBefore reports whether a delayed task of an owner may be due before a place, and still cold.
func (s *State) coldDueBefore(f *function, owner string, p task.Place) bool {
	p.At = plus(p.At, int64(s.wall.ahead()))
	return f.shelves[task.Shelf{Function: f.name, Owner: owner}] != nil && s.cold.byWake.firstOf(f).Compare(p) < 0
}

// readRivals asks for the cold tasks that a held one waits for. Tick asks for the delayed ones.
func (s *State) readRivals(e *entry) {
	if s.awaitsCold(e) {
		s.yieldExtra(e)
	}
	for sh := range e.fn.shelvesOf(e.task.Owner, e.task.Key) {
		s.cold.want(sh)
	}
	for sh := range e.fn.shelvesOf(e.task.Owner, overflowKey) {
		s.refillOverflow(sh)
	}
}

// readsInTurn reports whether no other tasks must be read before those of an overflow.
func (s *State) readsInTurn(sh *shelf) bool {
	if !sh.fn.keepsLatest() {
		return true
	}
	if s.rotation.newlyHeld >= s.window() { // else the whole overflow would be read and held
		return false
	}
	for other := range sh.fn.shelvesOf(sh.name.Owner, overflowKey) {
		if other.from.Compare(sh.from) < 0 {
			return false
		}
	}
	return !s.coldDueBefore(sh.fn, sh.name.Owner, sh.from)
}

// releaseRead queues the held tasks that no longer wait for the store, and continues the reads for
// the others. Call assignReopened before the fact ends.
func (s *State) releaseRead() {
	s.cold.held = slices.DeleteFunc(s.cold.held, func(ref Ref) bool {
		e := s.tasks.get(ref)
		if e == nil || e.state != task.Scheduled || !e.held() {
			return true
		}
		if s.awaitsStore(e.rival()) {
			s.readRivals(e)
			return false
		}
		e.rival().reading = false
		s.releaseIfFree(e.rival())
		return true
	})
	for _, sh := range s.cold.overflows {
		if sh.fn.keepsLatest() {
			s.refillOverflow(sh)
		}
	}
}

// hidesItsAge reports whether the place that e would have in the index is later than that of a newer
// rival may be.
func (e *entry) hidesItsAge() bool {
	return e.fn.keepsLatest() && (e.attempt > 0 || e.held() || e.awaitsAnswer()) || e.replaced
}

// hidItsAge reports whether a cold task would have stayed in memory, had task.KeepLatest been set earlier.
func (s *State) hidItsAge(r *task.Record) bool {
	if len(r.Attempts) == 0 || r.HasSaves {
		return false
	}
	f := s.functions[r.Function]
	return f != nil && f.keepsLatest()
}

// StartsToRead returns the names of the marks that Loaded needs for these pages; pass them to
// StartsRead before. No newer rival waits for a task that went cold after an attempt, so only the
// mark of its key shows whether one has started.
func (s *State) StartsToRead(p *task.ColdPages) (names []string) {
	for _, page := range append(slices.Clip(p.Shelves), p.ByWake, p.ByID) {
		for i := range page {
			if r := &page[i].Record; s.hidItsAge(r) {
				names = append(names, task.StartName(&r.Task))
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// StartsRead takes the marks of StartsToRead, in the order of their names.
func (s *State) StartsRead(names []string, starts []task.Start) {
	for i, name := range names {
		if _, newer := s.cold.read.starts[name]; !newer {
			s.cold.read.starts[name] = starts[i]
		}
	}
}

// overtakenWhileCold reports whether a newer rival of a task of the present read has started. As in
// rival.precedes, the numbers and the times must agree.
func (s *State) overtakenWhileCold(r *task.Record) bool {
	if !s.hidItsAge(r) {
		return false
	}
	start := s.cold.read.starts[task.StartName(&r.Task)]
	return start.Seq > r.Seq && start.Outdates(r)
}
