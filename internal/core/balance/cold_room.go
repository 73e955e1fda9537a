package balance

import (
	"time"

	"reparto/internal/core/task"
)

// Cold tasks are read even if memory is full, since the tasks in memory may wait for them. They are then
// exempt from MaxWarmTasks, so that they take none of the headroom. The size of a page bounds those of a
// queue. Others may stay in memory in any number: those whose time has come, those of a line that has
// ended, and an overflow under task.KeepLatest. They need a place in an extra room.

// noRoomPause is how often a read that waits looks for room.
const noRoomPause = 100 * time.Millisecond

// extraRoom returns the size of that room.
func (s *State) extraRoom() int { return max(s.sixteenths(1), minPage) }

// hasRoomForDue reports whether another such task of f may be read. A function gets half of what the
// others have left, and with a worker at least a small page. Its running tasks add to that.
func (s *State) hasRoomForDue(f *function) bool {
	switch {
	case s.occupied() < s.opt.MaxWarmTasks:
		return true
	case f.yielded && s.fillsMemory():
		return false
	}
	waiting := max(f.extra-f.running, 0)
	return waiting < s.extraRoom()-s.cold.extra || waiting < minPage && f.served()
}

// shelfMustWait reports whether f has no such room. Tick then calls resumeShelves until it has.
func (s *State) shelfMustWait(f *function) bool {
	if s.hasRoomForDue(f) {
		return false
	}
	c := &s.cold
	if !c.awaitsRoom() {
		c.reviewAt = c.now.Add(noRoomPause)
	}
	if c.shelvesWait == nil {
		c.shelvesWait = map[*function]struct{}{}
	}
	c.shelvesWait[f] = struct{}{}
	return true
}

func (c *coldTasks) awaitsRoom() bool { return len(c.shelvesWait)+len(c.byWake.lagging) > 0 }

// resumeShelves looks again at the lines and overflows whose reads wait.
func (s *State) resumeShelves() {
	s.cold.shelvesWait = nil
	s.resumeLines()
	for _, sh := range s.cold.overflows {
		s.refillOverflow(sh)
	}
}

// served reports whether a worker could take a task of f, given a free slot.
func (f *function) served() bool { return !f.paused && f.ring.active+f.ring.activeRemotes > 0 }

// exemptIfFull is for any cold task when it has been read.
func (s *State) exemptIfFull(e *entry) {
	if s.beyondWarm() > 0 {
		e.d.exempt = true
		s.cold.exempt++
	}
}

// endExemption is for any task that leaves memory.
func (s *State) endExemption(e *entry) {
	s.leaveExtra(e)
	s.cold.exempt -= btoi(e.d.exempt)
	e.d.exempt = false
}

// noteDue gives an exempt task a place in the extra room.
func (s *State) noteDue(e *entry) {
	if e.d.exempt && !e.d.extra {
		e.d.extra = true
		e.fn.extra++
		s.cold.extra++
	}
}

// leaveExtra frees the place that e has in the extra room, if any.
func (s *State) leaveExtra(e *entry) {
	if e.d.extra {
		e.d.extra = false
		e.fn.extra--
		s.cold.extra--
		s.cold.reviewAt = s.cold.now
	}
}

// yieldExtra is for a task that waits for others, which may be cold and need its place. Only MaxMemory
// bounds such tasks.
func (s *State) yieldExtra(e *entry) {
	if e.d != nil && e.d.extra {
		s.leaveExtra(e)
		e.fn.yielded = true
	}
}

// refillExtra returns restored tasks to the extra room that may have been there before the restart.
func (s *State) refillExtra() {
	for _, e := range s.tasks.entries {
		if s.beyondWarm() == 0 {
			return
		}
		if e.isUnsettled() && e.mayHaveBeenExtra() && s.hasRoomForDue(e.fn) {
			s.exemptIfFull(e)
			s.noteDue(e)
		}
	}
}

func (e *entry) mayHaveBeenExtra() bool {
	wasDue := !e.task.Durable.RunAt.IsZero() && (e.state == task.Queued || e.awaitsAnswer())
	return (wasDue || e.attempt > 0 && e.rival() != nil) && e.member() == nil && !e.waitsForTasks() && !e.held()
}

// LackingRoom returns the functions whose tasks stay in the store although their time or turn has come.
func (s *State) LackingRoom() (names []string) {
	for _, f := range s.cold.byWake.lagging {
		if _, below := s.cold.shelvesWait[f]; !below && len(f.shelves) > 0 && !s.hasRoomForDue(f) {
			names = append(names, f.name)
		}
	}
	for f := range s.cold.shelvesWait {
		if len(f.shelves) > 0 {
			names = append(names, f.name)
		}
	}
	return names
}
