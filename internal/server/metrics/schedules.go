package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/core/schedule"
	"reparto/internal/engine/scheduler"
)

var (
	scheduleRuns     = describe("schedule_runs_total", "Tasks that this balancer has enqueued for a schedule.", "schedule")
	scheduleSkipped  = describe("schedule_skipped_total", "Runs of a schedule that this balancer has skipped.", "schedule", "reason")
	scheduleLateness = describe("schedule_lateness_seconds", "Time from the last tick, with its jitter, until this balancer enqueued its task.", "schedule")
	scheduleNext     = describe("schedule_next_timestamp_seconds", "Time of the next tick, with its jitter; absent if there is none.", "schedule")
	schedulePaused   = describe("schedule_paused", "1 if the schedule is paused, else 0.", "schedule")
)

// WatchSchedules adds the metrics of schedules. Call it at most once.
func (m *Metrics) WatchSchedules(stats func() map[string]scheduler.Stats) {
	m.registry.MustRegister(scheduleCollector(stats))
}

type scheduleCollector func() map[string]scheduler.Stats

// Describe implements prometheus.Collector.
func (scheduleCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{scheduleRuns, scheduleSkipped, scheduleLateness, scheduleNext, schedulePaused} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (stats scheduleCollector) Collect(to chan<- prometheus.Metric) {
	for id, s := range stats() {
		labels, paused := []string{id}, 0.0
		if s.Paused {
			paused = 1
		}
		send(to, scheduleRuns, prometheus.CounterValue, float64(s.Runs[schedule.Enqueued]), labels)
		for why := schedule.SkippedOverlap; why <= schedule.SkippedStopped; why++ {
			send(to, scheduleSkipped, prometheus.CounterValue, float64(s.Runs[why]), []string{id, why.String()})
		}
		send(to, scheduleLateness, prometheus.GaugeValue, s.Lateness.Seconds(), labels)
		send(to, schedulePaused, prometheus.GaugeValue, paused, labels)
		if !s.Next.IsZero() {
			send(to, scheduleNext, prometheus.GaugeValue, float64(s.Next.UnixMilli())/1000, labels)
		}
	}
}
