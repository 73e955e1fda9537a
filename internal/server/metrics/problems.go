package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

var (
	allProblems = describe("problems",
		"How many problems of this kind the balancer has, up to 100. docs/reference/problems.md lists the kinds.",
		"kind", "area", "severity")
	stalls = describe("stalls",
		"Reasons why the balancer can't make progress: the problems of the areas stalled and notifications. The "+
			"console, reparto doctor and reparto explain give the details.",
		"kind")
	poolProblems = describe("pool_problems",
		"1 while the function has this problem of the area pools. For the kind worker_failing and for the function "+
			"_other, the value is the number of problems. The console and reparto doctor give the details and the "+
			"remedy.",
		"function", "kind")
)

// collectProblems sends a series of each kind, and for a stall a second one.
func collectProblems(to chan<- prometheus.Metric, facts []problem.Fact) {
	counts := map[problem.Kind]float64{}
	for i := range facts {
		counts[facts[i].Kind]++
	}
	for i := range problem.Table {
		row := &problem.Table[i]
		kind, count := string(row.Kind), counts[row.Kind]
		send(to, allProblems, prometheus.GaugeValue, count, []string{kind, string(row.Area), string(row.Severity)})
		if row.Kind.IsStall() && row.Area != problem.OutboxArea { // rows of the outbox have their own metrics
			send(to, stalls, prometheus.GaugeValue, count, []string{kind})
		}
	}
}

// collectPoolProblems sends a series of each kind of pools for each measured function, and for all others together.
func collectPoolProblems(to chan<- prometheus.Metric, measured []dispatch.Measure, facts []problem.Fact) {
	counts := map[string]map[problem.Kind]float64{others: {}}
	for _, f := range measured {
		if f.Function != "" {
			counts[f.Function] = map[problem.Kind]float64{}
		}
	}
	for i := range facts {
		byKind, isMeasured := counts[facts[i].Function]
		if !isMeasured {
			byKind = counts[others]
		}
		byKind[facts[i].Kind]++
	}
	for name, byKind := range counts {
		for i := range problem.Table {
			if row := &problem.Table[i]; row.Area == problem.PoolsArea {
				send(to, poolProblems, prometheus.GaugeValue, byKind[row.Kind], []string{name, string(row.Kind)})
			}
		}
	}
}
