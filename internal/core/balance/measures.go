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
	others.Queued, others.Scheduled, others.Running, others.Totals = s.counts.queued, s.counts.scheduled, s.counts.running, s.measures.All
	others.Scheduled, others.Waiting = others.Scheduled-s.Dependencies.tasks, s.Dependencies.tasks
	var list []measure.Measure
	for _, own := range s.measures.Own() {
		m := own.Snapshot(now)
		if f := s.functions[m.Function]; f != nil && f.measure == own {
			m.Queued, m.Scheduled, m.Waiting, m.Running = f.queue.len, f.waiting-f.dependents, f.dependents, f.running
			m.Demand = max(m.Demand, s.demand(now, f))
			m.Keys, m.Limited = f.queue.named, f.queue.limited()
			m.Totals = m.Totals.Plus(f.totals, 1)
			if head := f.queue.oldest(); head != nil {
				m.OldestAge = now.Sub(s.mayRunSince(now, head))
			}
		}
		others.Queued, others.Scheduled, others.Running = others.Queued-m.Queued, others.Scheduled-m.Scheduled, others.Running-m.Running
		others.Waiting -= m.Waiting
		others.Totals = others.Totals.Plus(m.Totals, -1)
		list = append(list, m)
	}
	slices.SortFunc(list, func(a, b measure.Measure) int { return strings.Compare(a.Function, b.Function) })
	return append(list, others)
}
