package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/dispatch"
)

var (
	callOutcomes = describe("function_calls_total", "Submitted tasks, by how they have ended for their callers.",
		"function", "outcome")
	poolProblems = describe("pool_problems", "Problems that the console and doctor now show for a function's workers.",
		"function", "kind")
)

// collectCalls sends the outcomes of the calls of one function, whose label is name.
func collectCalls(to chan<- prometheus.Metric, name string, f *dispatch.Measure) {
	for outcome, n := range f.Totals.Calls {
		send(to, callOutcomes, prometheus.CounterValue, float64(n), []string{name, dispatch.CallOutcome(outcome).String()})
	}
}

// collectPoolProblems sends a series of each kind for each measured function, and for all others together.
func collectPoolProblems(to chan<- prometheus.Metric, measured []dispatch.Measure, problems []dispatch.PoolProblem) {
	counts := map[string]map[dispatch.ProblemKind]int{others: {}}
	for _, f := range measured {
		if f.Function != "" {
			counts[f.Function] = map[dispatch.ProblemKind]int{}
		}
	}
	for _, p := range problems {
		byKind, isMeasured := counts[p.Function]
		if !isMeasured {
			byKind = counts[others]
		}
		byKind[p.Kind]++
	}
	for name, byKind := range counts {
		for _, kind := range dispatch.ProblemKinds() {
			send(to, poolProblems, prometheus.GaugeValue, float64(byKind[kind]), []string{name, string(kind)})
		}
	}
}
