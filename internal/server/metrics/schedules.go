package metrics

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/core/schedule"
	"reparto/internal/engine/scheduler"
)

var (
	scheduleRuns = describe("schedule_runs_total",
		"Tasks that this balancer has enqueued for the schedule. With several balancers, add up their values.",
		"schedule")
	scheduleSkipped = describe("schedule_skipped_total",
		"Runs of the schedule that this balancer has skipped: because of an overlap, because they were late, because "+
			"the task exists or was refused, or because the schedule was stopped while they waited. With several "+
			"balancers, add up their values.",
		"schedule", "reason")
	scheduleLateness = describe("schedule_lateness_seconds",
		"Time from the last tick, with its jitter, until this balancer enqueued its task. The series _other has the "+
			"highest lateness.",
		"schedule")
	scheduleNext = describe("schedule_next_timestamp_seconds",
		"Time of the next tick, with its jitter; absent if there is none. If the time is in the past, the schedule is "+
			"blocked. With several balancers, take the highest value: a balancer that does not step the schedule "+
			"reads it only every 30 s. The series _other has the earliest tick.",
		"schedule")
	schedulePaused = describe("schedule_paused",
		"1 if the schedule is paused, by hand or after failures. The series _other counts the paused schedules.",
		"schedule")
)

// DefaultMaxSchedules is the default of how many schedules have series of their own.
const DefaultMaxSchedules = 100

// otherSchedules is the label of all further schedules.
const otherSchedules = "_other"

// WatchSchedules adds the metrics of schedules, of which at most so many have series of their own;
// 0: DefaultMaxSchedules. Call it at most once.
func (m *Metrics) WatchSchedules(stats func() map[string]scheduler.Stats, most int) {
	m.registry.MustRegister(&scheduleCollector{stats: stats, most: cmp.Or(most, DefaultMaxSchedules), own: map[string]bool{}})
}

// runCounts is the type of scheduler.Stats.Runs.
type runCounts = [schedule.SkippedStopped + 1]int64

// scheduleCollector gives series to the first schedules that it sees, until they are deleted.
type scheduleCollector struct {
	stats func() map[string]scheduler.Stats
	most  int

	mu  sync.Mutex // guards what follows
	own map[string]bool
	// otherRuns has the runs of all other schedules, also of those that have been deleted or have
	// got series since, so that it never falls. counted is how many it has of each present one.
	otherRuns runCounts
	counted   map[string]runCounts
}

// Describe implements prometheus.Collector.
func (*scheduleCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{scheduleRuns, scheduleSkipped, scheduleLateness, scheduleNext, schedulePaused} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (c *scheduleCollector) Collect(to chan<- prometheus.Metric) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := c.stats()
	maps.DeleteFunc(c.own, func(id string, _ bool) bool {
		_, exists := all[id]
		return !exists
	})
	others, paused, counted := scheduler.Stats{}, 0, map[string]runCounts{}
	for _, id := range slices.Sorted(maps.Keys(all)) {
		s := all[id]
		if c.own[id] || len(c.own) < c.most && id != otherSchedules {
			c.own[id] = true
			sendSchedule(to, id, &s, pausedCount(&s))
			continue
		}
		for status, n := range s.Runs {
			c.otherRuns[status] += max(0, n-c.counted[id][status])
		}
		counted[id], paused, others.Lateness = s.Runs, paused+pausedCount(&s), max(others.Lateness, s.Lateness)
		if others.Next.IsZero() || !s.Next.IsZero() && s.Next.Before(others.Next) {
			others.Next = s.Next
		}
	}
	if c.counted, others.Runs = counted, c.otherRuns; len(counted) > 0 || others.Runs != (runCounts{}) {
		sendSchedule(to, otherSchedules, &others, paused)
	}
}

func pausedCount(s *scheduler.Stats) int {
	if s.Paused {
		return 1
	}
	return 0
}

func sendSchedule(to chan<- prometheus.Metric, id string, s *scheduler.Stats, paused int) {
	labels := []string{id}
	send(to, scheduleRuns, prometheus.CounterValue, float64(s.Runs[schedule.Enqueued]), labels)
	for why := schedule.SkippedOverlap; why <= schedule.SkippedStopped; why++ {
		send(to, scheduleSkipped, prometheus.CounterValue, float64(s.Runs[why]), []string{id, why.String()})
	}
	send(to, scheduleLateness, prometheus.GaugeValue, s.Lateness.Seconds(), labels)
	send(to, schedulePaused, prometheus.GaugeValue, float64(paused), labels)
	if !s.Next.IsZero() {
		send(to, scheduleNext, prometheus.GaugeValue, float64(s.Next.UnixMilli())/1000, labels)
	}
}
