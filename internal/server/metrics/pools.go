package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/dispatch"
)

var callOutcomes = describe("function_calls_total",
	"Calls, which are submitted tasks, by how they have ended for their callers. succeeded: the call has a result, or "+
		"an HTTP server has answered with a status below 500. rejected: the handler has failed the call on purpose, "+
		"for example with a reason of its own. failed: the call has ended with an error, or with the loss of its "+
		"worker. timed_out: the timeout of the call, or of its last attempt, has passed. not_started: the call has "+
		"reached max-wait. refused: a limit of the function, a full queue or the lack of a worker has refused the "+
		"call. caller_left: the caller has left before the timeout, or has sent no timeout and hung up. cancelled: "+
		"the balancer has ended the call for another reason, such as a newer call of its key, or a streamed answer "+
		"that the caller did not read. Invalid requests, and those beyond a caller's rights or rate, are not counted. "+
		"Refusals for a function that has no worker, task or limit count as _other.",
	"function", "outcome")

// collectCalls sends the outcomes of the calls of one function, whose label is name.
func collectCalls(to chan<- prometheus.Metric, name string, f *dispatch.Measure) {
	for outcome, n := range f.Totals.Calls {
		send(to, callOutcomes, prometheus.CounterValue, float64(n), []string{name, dispatch.CallOutcome(outcome).String()})
	}
}
