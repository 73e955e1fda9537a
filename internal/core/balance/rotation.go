package balance

import (
	"maps"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// An Adoption leaves tasks in the store if memory is full of tasks that can't become cold. Those in
// memory may wait for exactly these, so the left-out tasks don't wait for room: they rotate through
// a reserve beyond MaxWarmTasks. Each round reads the warm tasks of all journals:
//
//	for s.LeftOut() > 0 {
//		round := s.BeginRound()
//		round.Add(now, page)   // for each page, as in an Adoption
//		round.Rotate(now)
//		round.End()
//	}
//
// A round adds what fits, and replaces the tasks in the reserve by the next ones in a cyclic order.
// So each task has its turn, whatever the others wait for; see choice.
//
// The lines of a function with left-out tasks are incomplete. A member then starts only once a round
// has verified that all earlier tasks of its key are in memory. rivals_adopted.go does that for rivals.

// rotation is what the State knows of the tasks that were left out.
type rotation struct {
	tasks    int // an upper bound; 0 only if there are none
	counts   leftOutCounts
	reserved map[string]struct{} // the IDs of the tasks in the reserve
	moving   map[unit]bool       // the keys of which a task has ended in its turn since the last round began
	turns    turns
	// departures counts the tasks that have left memory, by a hash of their IDs; see Departures.
	departures [256]uint32

	held      map[string]time.Time // until when, by ID; see HoldStored
	loading   []uint32             // see SetLoadingJournals
	newlyHeld int                  // rivals that have begun to wait for adopted tasks since the last round
}

func (r *rotation) reserves(id string) bool {
	_, reserved := r.reserved[id]
	return reserved
}

// LeftOut returns about how many tasks an Adoption has left in the store; 0 only if there are none.
func (s *State) LeftOut() int { return s.rotation.tasks }

// occupied returns how many tasks count against MaxWarmTasks.
func (s *State) occupied() int { return s.Warm() - len(s.rotation.reserved) - s.cold.exempt }

// BeginRound begins an Adoption that ends with Rotate. It must get the pages of all journals.
func (s *State) BeginRound(now time.Time) *Adoption {
	var served []string
	for name := range s.rotation.counts.byFunction {
		if f := s.functions[name]; f != nil && f.served() {
			served = append(served, name)
		}
	}
	a := s.Adopt(now)
	a.choice = newChoice(min(max(s.sixteenths(2), minReserve), maxReserve), s.rotation.turns, s.rotation.moving, served)
	a.recalled, s.rotation.moving = map[string]struct{}{}, nil
	a.mayEnd = maxEndings
	a.beginGaps()
	return a
}

// noteMove is for a task that has ended in the turn of its key.
func (r *rotation) noteMove(e *entry) {
	if r.tasks == 0 {
		return
	}
	if r.moving == nil {
		r.moving = map[unit]bool{}
	}
	r.moving[unit{e.fn.name, e.task.Owner, e.task.Key, 0}] = true
}

// maxEndings keeps a round short, since keys wait for its end.
const maxEndings = 5000

// endOutOfTurn ends a task that does not fit, if its deadline has passed or its parent has ended, and
// reports whether it did. Such a task needs memory only until the next write.
func (a *Adoption) endOutOfTurn(now time.Time, r *task.Record) bool {
	s := a.s
	if a.mayEnd == 0 || s.changes.storeDown || !r.Abandoned && r.Deadline.After(s.Wall(now)) {
		return false
	}
	a.mayEnd--
	a.Cooling++
	s.countLeftOut(&s.rotation.counts, r, -1)
	if e := s.tasks.get(s.Restore(now, r, now)); !s.outlivesParent(now, e) {
		s.expire(now, e)
	}
	return true
}

// leaveOut leaves a task in the store.
func (a *Adoption) leaveOut(now time.Time, r *task.Record) {
	s := a.s
	s.tasks.lastSeq = max(s.tasks.lastSeq, r.Seq)
	f := s.functions[r.Function]
	if f != nil && f.lined() {
		if a.inLines[f]++; a.inLines[f] == 1 && (a.choice == nil || !f.lines.incomplete) {
			s.setIncomplete(now, f, true)
		}
	}
	a.openGap(f, r)
	if a.Left++; a.choice == nil {
		s.rotation.tasks++
		s.function(r.Function)
		s.countLeftOut(&s.rotation.counts, r, 1)
		return
	}
	s.countLeftOut(&a.counts, r, 1)
	a.propose(f, r, true)
}

// review proposes a task that is in memory, if it is in the reserve or waits to be verified.
func (a *Adoption) review(e *entry, r *task.Record) {
	if a.choice != nil && (a.s.rotation.reserves(r.ID) || e.member().unverified()) {
		a.propose(e.fn, r, false)
	}
}

func (a *Adoption) propose(f *function, r *task.Record, leftOut bool) {
	c := candidate{unit: unit{r.Function, r.Owner, r.Key, 0}, id: r.ID, number: r.Seq}
	if f == nil || !f.lined() && a.gapOf(f, r).seq == noGap.seq {
		c.seq, c.blocked = r.Seq+1, r.State == task.Scheduled && r.Due.After(a.s.Wall(a.claimUntil))
	}
	if leftOut {
		c.record = r
	}
	a.choice.add(c)
}

// Rotate ends a round that has had all pages. It gives the reserve to the tasks whose turn it is.
func (a *Adoption) Rotate(now time.Time) {
	s := a.s
	s.deferAssigning()
	a.endGaps()
	s.replaceLeftOut(a.counts)
	a.proposeRead()
	chosen := a.choice.end()
	s.rotation.turns = a.choice.turns
	a.emptyReserve(now, chosen)
	var blocked *unit // a line in which a task could not be added
	for i, c := range chosen {
		if (blocked == nil || c.unit != *blocked) && !a.admit(now, c) {
			blocked = &chosen[i].unit
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.functions)) {
		if f := s.functions[name]; f != nil && f.lined() && f.lines.incomplete && a.inLines[f] <= 0 {
			s.setIncomplete(now, f, false)
		}
	}
	if s.rotation.tasks = a.Left; a.Left == 0 {
		s.replaceLeftOut(leftOutCounts{})
		s.rotation.moving = nil
	}
	s.rotation.endHolds(now)
	s.releaseAdopted(now)
	s.assignDeferred(now)
}

// emptyReserve removes the tasks from the reserve that were not chosen again. They stay in memory if
// there is room by now.
func (a *Adoption) emptyReserve(now time.Time, chosen []candidate) {
	s, stay := a.s, make(map[string]bool, len(chosen))
	for _, c := range chosen {
		stay[c.id] = true
	}
	for _, e := range s.changes.writing { // that write may be under way
		stay[e.task.ID] = true
	}
	gaps := map[*line]uint64{} // the number of the first task that has left each line
	var lines []*line
	for _, id := range slices.Sorted(maps.Keys(s.rotation.reserved)) {
		e := s.tasks.byID[id]
		if !e.isUnsettled() || s.occupied() < s.opt.MaxWarmTasks && !s.fillsMemory() {
			delete(s.rotation.reserved, id)
			continue
		}
		if stay[id] || !e.mayBeLeftOut() {
			continue
		}
		if m := e.member(); m != nil {
			if a.inLines[e.fn]++; !e.fn.lines.incomplete {
				s.setIncomplete(now, e.fn, true)
			}
			gap, known := gaps[m.line]
			if !known {
				gap, lines = e.seq, append(lines, m.line)
			}
			gaps[m.line] = min(gap, e.seq)
		}
		a.Left++
		r := s.Record(e.ref)
		s.countLeftOut(&s.rotation.counts, r, 1)
		a.openGap(e.fn, r)
		s.unload(now, e)
	}
	for _, l := range lines {
		for _, m := range l.members {
			m.verified = m.verified && m.entry.seq < gaps[l]
		}
		s.reviewLine(now, l)
	}
}

// admit brings a chosen task into memory, and verifies it. It returns false if later tasks of its line
// must wait.
func (a *Adoption) admit(now time.Time, c candidate) bool {
	s := a.s
	s.ForgetKept(c.id)
	e := s.tasks.byID[c.id]
	if _, recalled := a.recalled[c.id]; c.record != nil && !recalled {
		if e != nil && e.d != nil || s.rotation.holds(now, c.id) {
			return false
		}
		if e != nil {
			s.giveUpID(e)
		}
		e = s.addToReserve(now, c.record, true)
		a.Left--
		a.inLines[e.fn] -= btoi(e.fn.lined())
	}
	if e.isUnsettled() && e.seq == c.number {
		if m := e.member(); m != nil {
			m.verified = true
			s.reviewLine(now, m.line)
		}
	}
	a.closeGap(c)
	return true
}

// addToReserve restores a task that was left out.
func (s *State) addToReserve(now time.Time, r *task.Record, verified bool) *entry {
	if f := s.functions[r.Function]; verified && f != nil && f.lined() && f.lines.incomplete {
		f.lines.incomplete = false // so that a queued task keeps its age
		defer func() { f.lines.incomplete = true }()
	}
	e := s.tasks.get(s.Restore(now, r, now))
	s.countLeftOut(&s.rotation.counts, r, -1)
	if s.rotation.reserved == nil {
		s.rotation.reserved = map[string]struct{}{}
	}
	s.rotation.reserved[r.ID] = struct{}{}
	s.makeAbsent(e)
	s.replaceReturned(now, e)
	if e.state == task.Queued && !e.parked() {
		e.resort(nil)
		s.assignWaiting(now, e.fn)
	}
	return e
}

// Departures returns a number that changes when the task leaves memory, and sometimes when another does.
func (s *State) Departures(id string) uint32 { return *s.rotation.departuresOf(id) }

func (r *rotation) departuresOf(id string) *uint32 {
	var hash uint8
	for i := range len(id) {
		hash = hash*31 + id[i]
	}
	return &r.departures[hash]
}

// RecallLeftOut adds a task that was left out, because a call names it. The task must be warm and
// unfinished, and its Departures must be the same as before the read. It is held for the given time.
func (s *State) RecallLeftOut(now time.Time, r *task.Record, hold time.Duration) {
	if s.ForgetKept(r.ID); s.Knows(r.ID) {
		return
	}
	if a := s.adoption; a != nil && a.recalled != nil {
		a.recalled[r.ID] = struct{}{}
	}
	s.deferAssigning()
	e := s.addToReserve(now, r, false)
	if until := later(now.Add(hold), s.rotation.held[r.ID]); until.After(now) {
		s.Hold(now, e.ref, until)
	}
	s.assignDeferred(now)
}

// mayBeLeftOut reports whether the store has all that is known of a task, and no call waits for it.
func (e *entry) mayBeLeftOut() bool {
	return (e.state == task.Queued || e.state == task.Scheduled) && !e.d.changed && !e.d.refused && e.d.cold == nil &&
		e.awaitedAttempt == 0 && len(e.late()) == 0 && e.waiter.Receiver == nil
}

// unload removes a task from memory that mayBeLeftOut. It does not release the next of its line.
func (s *State) unload(now time.Time, e *entry) {
	f := e.fn
	s.abortWait(e)
	s.waits.drop(e)
	s.leaveState(e)
	s.assignBehind(now, e)
	if m := e.member(); m != nil {
		f.lines.remove(m)
		s.refillLine(f.lineShelf(e.task.Owner, e.task.Key))
	}
	s.removeWaiting(e)
	s.dropIfUnused(f)
}

// unverified reports whether an earlier task of the member's key may have been left out. m may be nil.
func (m *member) unverified() bool { return m != nil && m.entry.fn.lines.incomplete && !m.verified }

// setIncomplete sets whether tasks of a function with lines are left out. No member is verified
// afterwards. It costs a step for each member.
func (s *State) setIncomplete(now time.Time, f *function, incomplete bool) {
	f.lines.incomplete = incomplete
	var first []*member
	for _, m := range f.lines.members {
		if m.verified = false; m.index == 0 {
			first = append(first, m)
		}
	}
	slices.SortFunc(first, compareMembers)
	for _, m := range first {
		s.reviewLine(now, m.line)
	}
}

// reviewLine holds or releases the first task of a line.
func (s *State) reviewLine(now time.Time, l *line) {
	switch {
	case len(l.members) == 0:
	case l.members[0].follows():
		s.stepBack(now, l.members[0])
	default:
		s.stepForward(now, l.members[0].entry)
	}
}
