package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/border/textport"
)

var (
	textConnections = describe("text_connections",
		"Open connections at this balancer's own text ports, by kind: client or worker.", "kind")
	textAccepted = describe("text_connections_total",
		"Connections that this balancer's text ports have accepted, by kind: client or worker.", "kind")
	textMessages = describe("text_messages_total",
		"Messages at this balancer's text ports, by kind: registration, task, result, error (the results that are "+
			"errors), assignment or answer.",
		"kind")
	textFaults = describe("text_faults_total",
		"What this balancer's text ports gave up. Lines: malformed, stray (an answer to no assignment). Tasks: "+
			"undelivered (the client had left), abandoned (the worker did not answer). Connections: refused (too "+
			"many), overlong, slow (an incomplete line), blocked (the peer does not read), timed_out (a worker took "+
			"too long).",
		"reason")
)

// WatchText adds the metrics of the balancer's own text ports. Call it at most once.
func (m *Metrics) WatchText(counters func() textport.Counters) {
	m.registry.MustRegister(textCollector(counters))
}

type textCollector func() textport.Counters

// Describe implements prometheus.Collector.
func (textCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{textConnections, textAccepted, textMessages, textFaults} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (counters textCollector) Collect(to chan<- prometheus.Metric) {
	n := counters()
	send(to, textConnections, prometheus.GaugeValue, float64(n.OpenClients), []string{"client"})
	send(to, textConnections, prometheus.GaugeValue, float64(n.OpenWorkers), []string{"worker"})
	for d, byLabel := range map[*prometheus.Desc]map[string]uint64{
		textAccepted: {"client": n.ClientConnections, "worker": n.WorkerConnections},
		textMessages: {
			"registration": n.Registrations, "task": n.Tasks, "result": n.Results, "error": n.Errors,
			"assignment": n.Assignments, "answer": n.Answers,
		},
		textFaults: {
			"refused": n.Refused, "undelivered": n.Undelivered, "abandoned": n.Abandoned, "malformed": n.Malformed, "stray": n.Stray,
			"overlong": n.Overlong, "slow": n.Slow, "blocked": n.Blocked, "timed_out": n.TimedOut,
		},
	} {
		for label, count := range byLabel {
			send(to, d, prometheus.CounterValue, float64(count), []string{label})
		}
	}
}
