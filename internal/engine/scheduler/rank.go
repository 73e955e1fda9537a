package scheduler

import (
	"context"
	"maps"
	"slices"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/wire/loop"
)

// Of the balancers that share a store, the first in a schedule's ranking steps it. The second reads
// it once after each tick, and takes a tick that the first has left. The others step it only for
// their own calls and tasks. So a schedule costs the same with any number of balancers.
const (
	first  = 0
	backup = 1
	// unranked is the rank of a schedule that has not been ranked yet.
	unranked = backup + 1
)

const (
	// backupDelay is how long a balancer that is not the first leaves a tick to that one.
	backupDelay = time.Second
	// rankPause is how often the schedules are ranked again.
	rankPause = time.Second
)

// ranking ranks many schedules, and asks Options.Rank once for each function.
type ranking struct {
	ask        func(function string) func(id string) int
	byFunction map[string]func(id string) int
}

func (s *Scheduler) newRanking() ranking {
	return ranking{s.opt.Rank, map[string]func(string) int{}}
}

// of returns the rank of this balancer. It must not be called under Scheduler.mu.
func (r ranking) of(id, function string) int {
	if r.ask == nil {
		return first
	}
	if r.byFunction[function] == nil {
		r.byFunction[function] = r.ask(function)
	}
	return min(r.byFunction[function](id), unranked)
}

// setRank records the rank for a schedule, and reports whether it has risen.
func (s *Scheduler) setRank(id string, rank int) (risen bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stats := s.known[id]; stats != nil {
		risen, stats.rank = rank < stats.rank, rank
	}
	return risen
}

// setDelay records Options.Delay for a schedule.
func (s *Scheduler) setDelay(id string, delay time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stats := s.known[id]; stats != nil {
		stats.delay = delay
	}
}

// afterTask returns how long after the end of a task here its schedule takes a step. A balancer
// that would leave a tick to the others leaves them a waiting run too.
func (s *Scheduler) afterTask(id string) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if stats := s.known[id]; stats != nil && stats.rank != first {
		return stats.delay
	}
	return 0
}

func isBusy(of *schedule.Schedule) bool { return len(of.Active)+len(of.Waiting) > 0 }

// runRanking takes over the schedules for which this balancer has risen, until ctx ends.
func (s *Scheduler) runRanking(ctx context.Context) {
	for loop.Sleep(ctx, rankPause); ctx.Err() == nil; loop.Sleep(ctx, rankPause) {
		ranks := s.newRanking()
		for id, stats := range s.Stats() {
			switch risen := s.setRank(id, ranks.of(id, stats.function)); {
			case risen && stats.busy:
				s.plan(id, s.Now())
			case risen && !stats.Next.IsZero():
				s.plan(id, stats.Next) // which is past if there was a tick since it was read
			}
		}
	}
}

// Functions returns the functions of all schedules, sorted.
func (s *Scheduler) Functions() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	functions := map[string]bool{}
	for _, stats := range s.known {
		functions[stats.function] = true
	}
	delete(functions, "") // not read yet
	return slices.Sorted(maps.Keys(functions))
}
