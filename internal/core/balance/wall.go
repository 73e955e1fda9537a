package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// wall converts between the times of facts and the wall clock.
//
// Facts have monotonic times. The wall clock may be set, and continues while the
// machine is suspended. Deadlines, retries and retention use the times of facts.
// Records, which are stored and shown, have wall-clock times, and so has Durable.RunAt.
type wall struct {
	// steps are the offsets of the wall clock, oldest first. The first one also applies
	// to all earlier times. Empty until the wall clock is set for the first time.
	steps []wallStep
}

// wallStep says that the wall clock is ahead by this much since then; negative: behind.
type wallStep struct {
	since time.Time
	ahead time.Duration
}

// maxWallSteps is how many steps are kept.
const maxWallSteps = 64

// ahead returns how far the wall clock is now ahead of the times of facts.
func (w *wall) ahead() time.Duration {
	if len(w.steps) == 0 {
		return 0
	}
	return w.steps[len(w.steps)-1].ahead
}

func (w *wall) step(now time.Time, by time.Duration) {
	if len(w.steps) == 0 {
		w.steps = append(w.steps, wallStep{})
	}
	w.steps = append(w.steps, wallStep{now, plus(w.ahead(), by)})
	if len(w.steps) > maxWallSteps {
		w.steps = slices.Delete(w.steps, 0, 1)
	}
}

// wallTime returns what the wall clock showed at a past time.
func (w *wall) wallTime(t time.Time) time.Time {
	for i := len(w.steps) - 1; i >= 0; i-- {
		if s := w.steps[i]; i == 0 || !t.Before(s.since) {
			return t.Add(s.ahead)
		}
	}
	return t
}

// factTime is the reverse of wallTime. If the wall clock showed t several times, it
// returns the latest of them.
func (w *wall) factTime(now, t time.Time) time.Time {
	if len(w.steps) == 0 {
		return t
	}
	var latest time.Time
	for i, s := range w.steps {
		end := now
		if i+1 < len(w.steps) {
			end = w.steps[i+1].since
		}
		if at := t.Add(-s.ahead); (i == 0 || !at.Before(s.since)) && !at.After(end) {
			latest = later(latest, at)
		}
	}
	if latest.IsZero() { // the wall clock has never shown t
		return t.Add(-w.ahead())
	}
	return latest
}

// span returns the smallest and the largest offset of the wall clock.
func (w *wall) span() (least, most time.Duration) {
	for i, s := range w.steps {
		if i == 0 {
			least, most = s.ahead, s.ahead
		}
		least, most = min(least, s.ahead), max(most, s.ahead)
	}
	return least, most
}

// Stepped reports that the wall clock was set forward by this much; negative: back.
// Tasks that wait for a wall-clock time named by the client still run at that time, and
// their deadlines move with it; nothing else changes.
func (s *State) Stepped(now time.Time, by time.Duration) {
	before := s.wall.ahead()
	s.wall.step(now, by)
	for _, e := range s.tasks.entries {
		if e == nil || !e.waitsForWall(before) {
			continue
		}
		at := later(e.task.Durable.RunAt.Add(-s.wall.ahead()), now)
		e.task.Deadline = e.task.Deadline.Add(at.Sub(e.due))
		e.due = at
		s.setTimer(e)
	}
}

// waitsForWall reports whether e waits for a wall-clock time that the client named.
// ahead is the offset of the wall clock when e.due was computed.
func (e *entry) waitsForWall(ahead time.Duration) bool {
	return e.waitsFor.Has(task.WaitDelay) && !e.task.Durable.Delayed &&
		e.due.Equal(e.task.Durable.RunAt.Add(-ahead))
}

// Ahead returns how far the wall clock is ahead of the times of facts: the sum of all
// steps.
func (s *State) Ahead() time.Duration { return s.wall.ahead() }

// Wall returns what the wall clock showed at a past time.
func (s *State) Wall(t time.Time) time.Time { return s.wall.wallTime(t) }

// Forgettable returns the latest ForgetAt, in wall-clock time, that an expired record
// can have. Check each record up to then with Lapsed.
func (s *State) Forgettable(now time.Time) time.Time {
	_, most := s.wall.span()
	return now.Add(most)
}

// KeptAt returns the ForgetAt, in wall-clock time, up to which all records have lapsed.
func (s *State) KeptAt(now time.Time) time.Time {
	least, _ := s.wall.span()
	return now.Add(least)
}

// Lapsed reports whether the retention of a finished task has passed. known is false if
// that is uncertain, because the record has no Finished and the wall clock was set
// meanwhile.
func (s *State) Lapsed(now time.Time, r *task.Record) (lapsed, known bool) {
	if !r.Finished.IsZero() {
		at := s.wall.factTime(now, r.Finished)
		return !at.Add(r.ForgetAt.Sub(r.Finished)).After(now), true
	}
	least, most := s.wall.span()
	lapsed = !r.ForgetAt.Add(-least).After(now)
	return lapsed, lapsed || r.ForgetAt.Add(-most).After(now)
}
