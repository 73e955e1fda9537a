package balance

import "slices"

// Some cold tasks are read although no worker asks for them: those whose time has come, and those of a
// line that has ended. They have more room than new tasks, so that these can't starve them. If other
// tasks have taken that too, they still have a sixteenth of their own, since those may wait for them.

func (s *State) overfull() bool { return s.occupied() >= s.sixteenths(18) }

// hasRoomForDue reports whether another page of such tasks may be read.
func (s *State) hasRoomForDue() bool {
	c := &s.cold
	if !s.overfull() {
		c.extra = nil
		return true
	}
	most := min(max(s.sixteenths(1), minPage), maxPage)
	if len(c.extra) >= most {
		c.extra = slices.DeleteFunc(c.extra, func(ref Ref) bool { return !s.tasks.get(ref).isUnsettled() })
	}
	return len(c.extra) < most
}

// noteDue is for such a task when it has been read.
func (s *State) noteDue(e *entry) {
	if s.overfull() {
		s.cold.extra = append(s.cold.extra, e.ref)
	}
}

// DueLackRoom reports whether cold tasks whose time has come stay in the store, because memory is full.
func (s *State) DueLackRoom() bool {
	return s.cold.tasks > 0 && s.cold.byWake.notBefore.After(s.cold.now)
}
