package balance

import (
	"time"

	"reparto/internal/core/task"
)

// Some cold tasks may stay in memory once they are read: those whose time has come, those of a line that
// has ended, and an overflow under task.KeepLatest. If memory is full, they get an extra sixteenth of
// MaxWarmTasks, since the tasks in memory may wait for them. They take none of the headroom there.

// noRoomPause is how often a read that waits looks for room.
const noRoomPause = 100 * time.Millisecond

// extraRoom returns the size of that room.
func (s *State) extraRoom() int { return max(s.sixteenths(1), minPage) }

// hasRoomForDue reports whether another such task of f may be read. A function gets half of what the
// others have left, and with a worker at least a small page.
func (s *State) hasRoomForDue(f *function) bool {
	switch {
	case s.occupied() < s.opt.MaxWarmTasks:
		return true
	case f.yielded && s.fillsMemory():
		return false
	}
	return f.extra < s.extraRoom()-s.cold.extra || f.extra < minPage && f.served()
}

// shelfMustWait reports whether f has no such room. Tick then calls resumeShelves until it has.
func (s *State) shelfMustWait(f *function) bool {
	c, full := &s.cold, !s.hasRoomForDue(f)
	if full && !c.awaitsRoom() {
		c.reviewAt = c.now.Add(noRoomPause)
	}
	c.shelfWaits = c.shelfWaits || full
	return full
}

func (c *coldTasks) awaitsRoom() bool { return c.shelfWaits || len(c.byWake.lagging) > 0 }

// resumeShelves looks again at the lines and overflows whose reads wait.
func (s *State) resumeShelves() {
	s.cold.shelfWaits = false
	s.resumeLines()
	for _, sh := range s.cold.overflows {
		s.refillOverflow(sh)
	}
}

// served reports whether a worker could take a task of f, given a free slot.
func (f *function) served() bool { return !f.paused && f.ring.active+f.ring.activeRemotes > 0 }

// noteDue is for such a task when it has been read.
func (s *State) noteDue(e *entry) {
	if s.beyondWarm() > 0 && !e.d.extra && !s.rotation.reserves(e.task.ID) {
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
		s.surplus++
	}
}

// refillExtra returns restored tasks to the extra room that may have been there before the restart.
func (s *State) refillExtra() {
	for _, e := range s.tasks.entries {
		if s.beyondWarm() == 0 {
			return
		}
		if e.isUnsettled() && e.mayHaveBeenExtra() && s.hasRoomForDue(e.fn) {
			s.noteDue(e)
		}
	}
}

func (e *entry) mayHaveBeenExtra() bool {
	wasDue := !e.task.Durable.RunAt.IsZero() && (e.state == task.Queued || e.awaitsAnswer())
	return (wasDue || e.attempt > 0 && e.rival() != nil) && e.member() == nil && !e.waitsForTasks() && !e.held()
}

// DueLackRoom reports whether cold tasks whose time or turn has come stay in the store, because memory is full.
func (s *State) DueLackRoom() bool {
	for _, f := range s.cold.byWake.lagging {
		if len(f.shelves) > 0 && !s.hasRoomForDue(f) {
			return true
		}
	}
	return s.cold.shelfWaits && s.cold.tasks > 0
}
