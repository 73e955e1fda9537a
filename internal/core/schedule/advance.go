package schedule

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// NextTicks returns the next n ticks that may run.
func (s *Schedule) NextTicks(n int) []time.Time {
	if !s.Exists() || s.Paused {
		return nil
	}
	if s.Limited {
		n = int(min(int64(n), s.RunsLeft))
	}
	return s.ticks.After(s.LastTick, n)
}

// NextDue returns the next tick plus its jitter; zero if there is none.
func (s *Schedule) NextDue() time.Time {
	if next := s.NextTicks(1); len(next) > 0 {
		return s.Due(next[0])
	}
	return time.Time{}
}

// Due returns a tick plus its jitter.
func (s *Schedule) Due(tick time.Time) time.Time { return s.ticks.due(s.ID, tick) }

// Advance decides about all ticks that are due: each becomes a waiting or a skipped run. If
// the oldest is late by more than grace, the catch-up policy applies to all of them. CatchUpAll
// also applies if several are due, which would otherwise skip each other after a short outage.
func (s *Schedule) Advance(now time.Time, grace time.Duration) {
	for due := s.NextDue(); !due.IsZero() && !due.After(now); due = s.NextDue() {
		if now.Sub(due) > grace || s.CatchUp == CatchUpAll && s.severalDue(now) {
			s.catchUp(now, grace)
			return
		}
		s.LastTick = s.NextTicks(1)[0]
		s.admit(Run{Time: s.LastTick, Cause: Tick, Overlap: s.Overlap})
	}
}

func (s *Schedule) severalDue(now time.Time) bool {
	next := s.NextTicks(2)
	return len(next) == 2 && !s.Due(next[1]).After(now)
}

// skipTicks records the undecided ticks up to a time as skipped.
func (s *Schedule) skipTicks(until time.Time, why Status) {
	if ticks := s.ticks.between(s.LastTick, until, maxCounted); len(ticks) > 0 {
		s.record(Run{Time: ticks[0], Cause: Tick, Status: why, Skipped: int64(len(ticks))})
	}
}

// catchUp decides about the due ticks after an outage. There is at least one.
func (s *Schedule) catchUp(now time.Time, grace time.Duration) {
	most, window := 1, max(s.Window, grace)
	if now.Sub(s.NextDue()) > window { // age alone would also discard a tick behind a long task
		s.discard(SkippedLate, func(r Run) bool { return r.Cause == Tick })
	}
	switch s.CatchUp {
	case CatchUpAll:
		most = MaxCatchUp
	case CatchUpNone:
		window = grace
	}
	ticks := s.ticks.newest(s.LastTick, now, most+1)
	if last := len(ticks) - 1; s.Due(ticks[last]).After(now) { // its jitter has not passed
		ticks = ticks[:last]
	}
	newest := ticks[len(ticks)-1]
	ticks = slices.DeleteFunc(ticks[max(len(ticks)-most, 0):], func(tick time.Time) bool { return now.Sub(s.Due(tick)) > window })
	skipUntil := newest
	if len(ticks) > 0 {
		skipUntil = ticks[0].Add(-1)
	}
	s.skipTicks(skipUntil, SkippedLate)
	s.LastTick = newest
	series := s.CatchUp == CatchUpAll && (len(ticks) > 1 || s.Overlap != CancelRunning)
	for _, tick := range ticks {
		if series {
			s.wait(Run{Time: tick, Cause: Tick, Overlap: s.Overlap.forSeries()})
		} else {
			s.admit(Run{Time: tick, Cause: Tick, Overlap: s.Overlap})
		}
	}
}

// forSeries returns the policy for runs that are added together, which must neither skip nor
// cancel each other.
func (o Overlap) forSeries() Overlap {
	if o == Allow {
		return Allow
	}
	return QueueOne
}

// admit applies the overlap policy to a new run.
func (s *Schedule) admit(r Run) {
	queued := s.Waiting
	if len(s.Active) == 0 && len(queued) > 0 {
		queued = queued[1:] // the first one is about to start
	}
	single := func(r Run) bool { return r.Cause != Backfill }
	switch {
	case r.Overlap == Skip && len(s.Active)+len(s.Waiting) > 0, r.Overlap == QueueOne && slices.ContainsFunc(queued, single):
		s.Skip(r, SkippedOverlap, "")
		return
	case r.Overlap == CancelRunning:
		// Ticks of a catch-up would otherwise run after the newer one.
		s.discard(SkippedOverlap, func(old Run) bool { return old.Overlap == CancelRunning || old.Cause == Tick && r.Cause == Tick })
	}
	s.wait(r)
}

func (s *Schedule) wait(r Run) {
	if r.Status = Waiting; len(s.Waiting) < MaxWaiting {
		s.Waiting = append(s.Waiting, r)
	} else {
		s.Skip(r, SkippedOverlap, "")
	}
}

// discard skips some of the waiting runs.
func (s *Schedule) discard(why Status, which func(Run) bool) {
	for _, r := range s.Waiting {
		if which(r) {
			s.Skip(r, why, "")
		}
	}
	s.Waiting = slices.DeleteFunc(s.Waiting, which)
}

// turn returns the index of the first waiting run that may start, or -1.
func (s *Schedule) turn() int {
	return slices.IndexFunc(s.Waiting, func(r Run) bool { return len(s.Active) == 0 || r.Overlap == Allow || r.Overlap == CancelRunning })
}

// Ready reports whether Take would return a run.
func (s *Schedule) Ready() bool { return s.turn() >= 0 }

// Take removes the first waiting run that may start. The caller must pass it to Enqueued or
// Skip. If its policy is CancelRunning, the caller cancels the tasks of Active first.
func (s *Schedule) Take() (r Run, ok bool) {
	i := s.turn()
	if i < 0 {
		return r, false
	}
	r = s.Waiting[i]
	s.Waiting = slices.Delete(s.Waiting, i, i+1)
	return r, true
}

// Enqueued records that a run has its task.
func (s *Schedule) Enqueued(now time.Time, r Run) {
	r.Status, r.Enqueued = Enqueued, now.UTC()
	s.record(r)
	id := s.TaskID(r)
	s.Active = slices.DeleteFunc(s.Active, func(other string) bool { return other == id })
	s.Active = append(s.Active[:min(len(s.Active), MaxActive-1)], id)
	if s.Limited && r.Cause == Tick {
		s.RunsLeft--
		s.stopIfUsedUp()
	}
}

func (s *Schedule) usedUp() bool { return s.Limited && s.RunsLeft <= 0 }

func (s *Schedule) stopIfUsedUp() {
	if s.usedUp() {
		s.discard(SkippedStopped, func(r Run) bool { return r.Cause == Tick })
	}
}

// Skip records that a run gets no task.
func (s *Schedule) Skip(r Run, why Status, message string) {
	r.Status, r.Skipped, r.Message = why, 1, message
	s.record(r)
}

// record adds a run to the history. Equal skips in a row share an entry, so that they do not
// displace the run that caused them.
func (s *Schedule) record(r Run) {
	r.Overlap = 0
	s.Decided = append(s.Decided, r)
	if n := len(s.History); n > 0 && r.Skipped > 0 && r.Cause != Manual {
		if last := &s.History[n-1]; last.Status == r.Status && last.Cause == r.Cause && last.Message == r.Message {
			last.Skipped += r.Skipped
			return
		}
	}
	s.History = append(s.History[max(len(s.History)+1-MaxHistory, 0):], r)
}

// Finished records the end of a task of Active. The state is None if the task no longer
// exists.
func (s *Schedule) Finished(now time.Time, taskID string, state task.State) {
	s.Active = slices.DeleteFunc(s.Active, func(id string) bool { return id == taskID })
	for i, r := range slices.Backward(s.History) {
		if r.Status == Enqueued && s.TaskID(r) == taskID {
			s.History[i].State = state
			break
		}
	}
	switch state {
	case task.Succeeded:
		s.Failures = 0
	case task.Failed, task.Expired:
		if s.Failures++; s.PauseAfterFailures > 0 && s.Failures >= s.PauseAfterFailures && !s.Paused {
			s.Pause(now, "")
			s.PausedByFailures = true
		}
	}
}

// Release removes an unfinished task from Active, so that no run waits for it, and records why.
func (s *Schedule) Release(taskID, why string) {
	s.Active = slices.DeleteFunc(s.Active, func(id string) bool { return id == taskID })
	if i := slices.IndexFunc(s.History, func(r Run) bool { return r.Status == Enqueued && s.TaskID(r) == taskID }); i >= 0 {
		s.History[i].Message = why
	}
}

// Clone returns a copy that can be changed without changing s.
func (s *Schedule) Clone() *Schedule {
	c := *s
	c.Waiting, c.Active, c.History, c.Decided = slices.Clone(s.Waiting), slices.Clone(s.Active), slices.Clone(s.History), slices.Clone(s.Decided)
	return &c
}
