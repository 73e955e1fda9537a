package scheduler

import (
	"context"
	"time"

	"reparto/internal/core/schedule"
)

// Stats describes a schedule as this balancer has last read it.
type Stats struct {
	// Runs counts the runs that this process has decided, by their status.
	Runs [schedule.SkippedStopped + 1]int64
	// Lateness is the time from the last tick, with its jitter, until its task was enqueued.
	Lateness time.Duration
	// Next is the next tick with its jitter; zero if there is none.
	Next   time.Time
	Paused bool
	// Problem is the error of the last step; empty if it succeeded.
	Problem string

	function string
	rank     int
	busy     bool          // it has unfinished tasks or waiting runs
	delay    time.Duration // Options.Delay at the last step
	recall   recall
}

// Stats returns the Stats of all schedules by their IDs.
func (s *Scheduler) Stats() map[string]Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]Stats, len(s.known))
	for id, stats := range s.known {
		all[id] = *stats
	}
	return all
}

// Problem returns Stats.Problem of one schedule.
func (s *Scheduler) Problem(id string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stats := s.known[id]; stats != nil {
		return stats.Problem
	}
	return ""
}

// statsOf returns the Stats of a schedule, and adds them if necessary. The caller holds s.mu.
func (s *Scheduler) statsOf(id string) *Stats {
	if s.known[id] == nil {
		s.known[id] = &Stats{rank: unranked}
	}
	return s.known[id]
}

// stored logs and counts the changes of a schedule that are on disk. The caller holds its lock.
func (s *Scheduler) stored(of *schedule.Schedule) {
	next, lateness := of.NextDue(), time.Duration(-1)
	for _, r := range of.Decided {
		switch {
		case r.Status == schedule.SkippedLate:
			s.opt.Log.Warn("ticks of a schedule were missed and are not caught up", "schedule", of.ID, "first", r.Time, "ticks", r.Skipped)
		case r.Status == schedule.SkippedRefused:
			s.opt.Log.Warn("a run of a schedule is skipped, because its task is refused", "schedule", of.ID, "tick", r.Time, "error", r.Message)
		case r.Status == schedule.Enqueued && r.Cause == schedule.Tick:
			lateness = r.Enqueued.Sub(of.Due(r.Time))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !of.Exists() {
		delete(s.known, of.ID)
		s.agenda.Remove(of.ID)
		return
	}
	stats := s.statsOf(of.ID)
	if stats.Next, stats.Paused, stats.function = next, of.Paused, of.Function; lateness >= 0 {
		stats.Lateness = lateness
	}
	stats.busy = isBusy(of)
	for _, r := range of.Decided {
		stats.Runs[r.Status] += max(r.Skipped, 1)
	}
}

// setProblem records the result of a step, and logs the first error in a row.
func (s *Scheduler) setProblem(ctx context.Context, id string, err error) {
	first := false
	s.mu.Lock()
	if stats := s.known[id]; stats != nil && err != nil {
		first, stats.Problem = stats.Problem == "", err.Error()
	} else if stats != nil {
		stats.Problem = ""
	}
	s.mu.Unlock()
	if first {
		s.opt.Log.WarnContext(ctx, "a schedule can't continue; trying again every second", "schedule", id, "error", err)
	}
}
