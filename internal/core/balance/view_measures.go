package balance

import (
	"slices"
	"strings"
	"time"

	"reparto/internal/core/balance/measure"
)

// Measures returns copies of all Measures in order of name, with the common one last.
func (s *State) Measures(now time.Time) []measure.Measure {
	others := s.measures.Common.Snapshot(now)
	others.Demand = 0
	others.Queued = s.counts.queued
	others.Scheduled = s.counts.scheduled
	others.Running = s.counts.running
	others.Totals = s.measures.All
	others.Scheduled -= s.Dependencies.tasks
	others.Waiting = s.Dependencies.tasks
	var list []measure.Measure
	for _, own := range s.measures.Own() {
		m := own.Snapshot(now)
		if f := s.functions[m.Function]; f != nil && f.measure == own {
			m.Queued = f.queue.len
			m.Scheduled = f.scheduled - f.dependents
			m.Waiting = f.dependents
			m.Running = f.running
			m.Demand = max(m.Demand, s.demand(now, f))
			m.Keys = f.queue.named
			m.Limited = f.queue.limited()
			m.Totals = m.Totals.Plus(f.totals, 1)
			m.OldestAge = f.queue.longestWait(now)
		}
		others.Queued -= m.Queued
		others.Scheduled -= m.Scheduled
		others.Running -= m.Running
		others.Waiting -= m.Waiting
		others.Totals = others.Totals.Plus(m.Totals, -1)
		list = append(list, m)
	}
	slices.SortFunc(list, func(a, b measure.Measure) int { return strings.Compare(a.Function, b.Function) })
	return append(list, others)
}

// Totals returns the totals of all functions together.
func (s *State) Totals() measure.Totals { return s.measures.All }
