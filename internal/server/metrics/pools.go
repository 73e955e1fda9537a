package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/dispatch"
)

var callOutcomes = describe("function_calls_total", "Submitted tasks, by how they have ended for their callers.",
	"function", "outcome")

// collectCalls sends the outcomes of the calls of one function, whose label is name.
func collectCalls(to chan<- prometheus.Metric, name string, f *dispatch.Measure) {
	for outcome, n := range f.Totals.Calls {
		send(to, callOutcomes, prometheus.CounterValue, float64(n), []string{name, dispatch.CallOutcome(outcome).String()})
	}
}
