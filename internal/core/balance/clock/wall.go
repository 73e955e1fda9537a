// Package clock has the core's arithmetic of time. It reads no clock: each time is an argument.
package clock

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Wall converts between the times of facts and the wall clock.
//
// Facts have monotonic times. The wall clock may be set, and continues while the
// machine is suspended. Deadlines, retries and retention use the times of facts.
// Records, which are stored and shown, have wall-clock times, and so has Durable.RunAt.
type Wall struct {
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

// Ahead returns how far the wall clock is now ahead of the times of facts.
func (w *Wall) Ahead() time.Duration {
	if len(w.steps) == 0 {
		return 0
	}
	return w.steps[len(w.steps)-1].ahead
}

// Step reports that the wall clock was set forward by this much; negative: back.
func (w *Wall) Step(now time.Time, by time.Duration) {
	if len(w.steps) == 0 {
		w.steps = append(w.steps, wallStep{})
	}
	w.steps = append(w.steps, wallStep{now, Plus(w.Ahead(), by)})
	if len(w.steps) > maxWallSteps {
		w.steps = slices.Delete(w.steps, 0, 1)
	}
}

// At returns what the wall clock showed at a past time.
func (w *Wall) At(t time.Time) time.Time {
	for i := len(w.steps) - 1; i >= 0; i-- {
		if s := w.steps[i]; i == 0 || !t.Before(s.since) {
			return t.Add(s.ahead)
		}
	}
	return t
}

// FactTime is the reverse of At. If the wall clock showed t several times, it
// returns the latest of them.
func (w *Wall) FactTime(now, t time.Time) time.Time {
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
			latest = Later(latest, at)
		}
	}
	if latest.IsZero() { // the wall clock has never shown t
		return t.Add(-w.Ahead())
	}
	return latest
}

// span returns the smallest and the largest offset of the wall clock.
func (w *Wall) span() (least, most time.Duration) {
	for i, s := range w.steps {
		if i == 0 {
			least, most = s.ahead, s.ahead
		}
		least = min(least, s.ahead)
		most = max(most, s.ahead)
	}
	return least, most
}

// Forgettable returns the latest ForgetAt, in wall-clock time, that an expired record
// can have. Check each record up to then with Lapsed.
func (w *Wall) Forgettable(now time.Time) time.Time {
	_, most := w.span()
	return now.Add(most)
}

// KeptAt returns the ForgetAt, in wall-clock time, up to which all records have lapsed.
func (w *Wall) KeptAt(now time.Time) time.Time {
	least, _ := w.span()
	return now.Add(least)
}

// Lapsed reports whether the retention of a finished task has passed. known is false if
// that is uncertain, because the record has no Finished and the wall clock was set
// meanwhile.
func (w *Wall) Lapsed(now time.Time, r *task.Record) (lapsed, known bool) {
	if !r.Finished.IsZero() {
		at := w.FactTime(now, r.Finished)
		return !at.Add(r.ForgetAt.Sub(r.Finished)).After(now), true
	}
	least, most := w.span()
	lapsed = !r.ForgetAt.Add(-least).After(now)
	return lapsed, lapsed || r.ForgetAt.Add(-most).After(now)
}
