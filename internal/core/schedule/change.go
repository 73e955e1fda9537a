package schedule

import (
	"cmp"
	"slices"
	"time"
)

// Put creates the schedule or replaces its definition. Ticks that only the new definition has
// begin after now. The error is that of Timing.Ticks.
func (s *Schedule) Put(now time.Time, d Definition, zones Zones) error {
	ticks, err := d.Ticks(zones)
	if err != nil {
		return err
	}
	if !s.ticking() || d.Paused || !s.sameTicks(d.Timing) {
		s.dropTicks(now)
	}
	if d.Paused && !s.Paused {
		s.discard(SkippedStopped, func(Run) bool { return true })
	}
	s.Definition, s.ticks, s.Failures, s.PausedByFailures = d, ticks, 0, false
	s.Version++
	s.stopIfUsedUp()
	return nil
}

// PutKeepingPause is like Put, but a paused schedule stays so, with its failures. It also keeps its note, unless
// d is paused too and has one.
func (s *Schedule) PutKeepingPause(now time.Time, d Definition, zones Zones) error {
	if !s.Paused {
		return s.Put(now, d, zones)
	}
	failures, byFailures := s.Failures, s.PausedByFailures
	if !d.Paused || d.Note == "" {
		d.Note = cmp.Or(s.Note, d.Note)
	}
	d.Paused = true
	err := s.Put(now, d, zones)
	s.Failures, s.PausedByFailures = failures, byFailures
	return err
}

func (s *Schedule) ticking() bool { return s.Exists() && !s.Paused && !s.usedUp() }

// dropTicks ensures that no undecided tick up to now runs. There are such ticks during their
// jitter, after an outage, and while the schedule is blocked.
func (s *Schedule) dropTicks(now time.Time) {
	if s.ticking() {
		s.skipTicks(now, SkippedStopped)
	}
	s.LastTick = later(s.LastTick, now.UTC())
}

// Delete deletes the schedule.
func (s *Schedule) Delete() { *s = Schedule{Definition: Definition{ID: s.ID}} }

// Pause stops the ticks and discards the waiting runs. An empty note keeps the present one.
func (s *Schedule) Pause(now time.Time, note string) {
	s.dropTicks(now)
	s.discard(SkippedStopped, func(Run) bool { return true })
	s.setPaused(true, note)
}

// Resume continues a paused schedule with the first tick after now.
func (s *Schedule) Resume(now time.Time, note string) {
	if s.Paused {
		s.LastTick, s.Failures, s.PausedByFailures = later(s.LastTick, now.UTC()), 0, false
	}
	s.setPaused(false, note)
}

func (s *Schedule) setPaused(paused bool, note string) {
	if note = cmp.Or(note, s.Note); paused != s.Paused || note != s.Note {
		s.Paused, s.Note = paused, note
		s.Version++
	}
}

// Trigger adds a manual run and returns it. If a known run has the same request ID, it returns
// that one instead. Overlap 0 means the schedule's policy.
func (s *Schedule) Trigger(now time.Time, o Overlap, request string) Run {
	for _, r := range slices.Concat(s.History, s.Waiting) {
		if request != "" && r.Request == request {
			return r
		}
	}
	s.LastTrigger = later(now.UTC().Truncate(time.Millisecond), s.LastTrigger.Add(time.Millisecond))
	r := Run{Time: s.LastTrigger, Cause: Manual, Overlap: cmp.Or(o, s.Overlap), Request: request}
	s.admit(r)
	return s.Current(r)
}

// Current returns a run with its present status, or unchanged if the schedule no longer has it.
func (s *Schedule) Current(r Run) Run {
	for _, known := range slices.Concat(s.Waiting, s.History) {
		if known.Cause == r.Cause && known.Time.Equal(r.Time) {
			return known
		}
	}
	return r
}

// Period is a span of time, including both ends.
type Period struct{ From, To time.Time }

// Backfill adds a waiting run for each tick of a period that has none, and returns the number
// of ticks. A period without an end lasts until now. Overlap 0 means the schedule's policy. The
// error is a *task.InvalidError.
func (s *Schedule) Backfill(now time.Time, p Period, o Overlap) (int, error) {
	if p.To.IsZero() {
		p.To = now
	}
	switch {
	case p.To.After(now):
		return 0, invalid("to_time", "is in the future; give a time up to %s", now.UTC().Format(time.RFC3339))
	case p.From.IsZero() || p.From.After(p.To):
		return 0, invalid("from_time", "is missing or after the end of the period; give a time up to %s", p.To.UTC().Format(time.RFC3339))
	}
	ticks := s.ticks.between(p.From.Add(-1), p.To, MaxWaiting+1)
	n := len(ticks)
	ticks = slices.DeleteFunc(ticks, func(tick time.Time) bool {
		return slices.ContainsFunc(s.Waiting, func(r Run) bool { return r.Cause != Manual && r.Time.Equal(tick) })
	})
	if len(ticks)+len(s.Waiting) > MaxWaiting {
		return 0, invalid("from_time", "the period has too many ticks: at most %d runs may wait, and %d do; give a shorter period", MaxWaiting, len(s.Waiting))
	}
	for _, tick := range ticks {
		s.wait(Run{Time: tick, Cause: Backfill, Overlap: cmp.Or(o, s.Overlap).forSeries()})
	}
	return n, nil
}
