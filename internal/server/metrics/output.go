package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/output"
)

var (
	outputItems = describe("output_items_total",
		"Items of output that were received: data, log lines and progress.")
	outputDropped = describe("output_dropped_total",
		"Items of output that were dropped, because --max-output-bytes was reached or the store was nearly full. "+
			"Readers see them as skipped.")
	outputBytes   = describe("output_bytes", "Bytes of the items of output in memory.")
	outputReaders = describe("output_readers", "Open requests that read the output of a task.")
)

// WatchOutput adds the metrics of the tasks' output. Call it at most once.
func (m *Metrics) WatchOutput(stats func() output.Stats) {
	m.registry.MustRegister(outputCollector(stats))
}

type outputCollector func() output.Stats

// Describe implements prometheus.Collector.
func (c outputCollector) Describe(to chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, to) }

// Collect implements prometheus.Collector.
func (c outputCollector) Collect(to chan<- prometheus.Metric) {
	s := c()
	send(to, outputItems, prometheus.CounterValue, float64(s.Items), nil)
	send(to, outputDropped, prometheus.CounterValue, float64(s.Dropped), nil)
	send(to, outputBytes, prometheus.GaugeValue, float64(s.Bytes), nil)
	send(to, outputReaders, prometheus.GaugeValue, float64(s.Readers), nil)
}
