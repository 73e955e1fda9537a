package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/account"
)

var (
	memoryBytes = describe("memory_bytes",
		"Bytes in the balancer's memory account, by what holds them. tasks: unfinished tasks, with their payloads and "+
			"metadata. keys: keys and functions in use, recent errors, and the list of problems. attempts: the failed "+
			"attempts of unfinished tasks. dependencies: waits of tasks for other tasks. outcomes: outcomes that are "+
			"kept for clients that repeat a task. output: output on its way to the store. responses: outcomes that "+
			"clients have not read. connections: open connections. streams: streams of workers and clients. calls: "+
			"requests that wait. readers: watches, readers of output, downloads, WebSockets, and calls that stream or "+
			"are relayed. pieces: messages of streaming or relayed calls that have not been read. other: heap that "+
			"neither these kinds nor the usual buffers explain, such as the tasks of a store in memory.",
		"kind")
	memoryLimit = describe("memory_limit_bytes",
		"The limit of the memory account. Requests are refused when the bytes of all kinds together reach it.")
)

// WatchMemory adds the metrics of the memory account. Call it at most once.
func (m *Metrics) WatchMemory(a *account.Account) { m.registry.MustRegister(memoryCollector{a}) }

type memoryCollector struct{ account *account.Account }

// Describe implements prometheus.Collector.
func (c memoryCollector) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, to) }

// Collect implements prometheus.Collector.
func (c memoryCollector) Collect(to chan<- prometheus.Metric) {
	for kind, bytes := range c.account.Usage() {
		send(to, memoryBytes, prometheus.GaugeValue, float64(bytes), []string{account.Kind(kind).String()})
	}
	send(to, memoryLimit, prometheus.GaugeValue, float64(c.account.Limit()), nil)
}
