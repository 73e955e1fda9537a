package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/account"
)

var (
	memoryBytes = describe("memory_bytes", "Bytes that count against the memory account, by what holds them.", "kind")
	memoryLimit = describe("memory_limit_bytes", "Their sum at which calls are refused.")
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
