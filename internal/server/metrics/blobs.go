package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/engine/payloads"
)

var (
	blobTransfers = describe("blob_transfers_total",
		"Transfers of large payloads and results for which the balancer has signed URLs, by direction: upload or "+
			"download.",
		"direction")
	blobBytes = describe("blob_bytes_total",
		"Bytes of large payloads and results that went by URL or in plain HTTP requests (upload, download), or in "+
			"messages of the balancer (copied). If copied grows, some clients or workers can't use URLs: update them.",
		"way")
	blobDeleted = describe("blobs_deleted_total",
		"Objects that were deleted from the blob store, because they belonged to no task any more.")
	blobFailures = describe("blob_failures_total",
		"Objects that were missing or damaged (missing), and requests for which the blob store was unavailable "+
			"(unavailable).",
		"reason")
)

// WatchBlobs adds the metrics of the blob store. Call it at most once.
func (m *Metrics) WatchBlobs(counts func() payloads.Counts) {
	m.registry.MustRegister(blobCollector(counts))
}

type blobCollector func() payloads.Counts

// Describe implements prometheus.Collector.
func (blobCollector) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{blobTransfers, blobBytes, blobDeleted, blobFailures} {
		to <- d
	}
}

// Collect implements prometheus.Collector.
func (counts blobCollector) Collect(to chan<- prometheus.Metric) {
	c := counts()
	for _, v := range []struct {
		metric *prometheus.Desc
		label  string
		n      int64
	}{
		{blobTransfers, "upload", c.Uploads}, {blobTransfers, "download", c.Downloads},
		{blobBytes, "upload", c.UploadedBytes}, {blobBytes, "download", c.DownloadedBytes}, {blobBytes, "copied", c.CopiedBytes},
		{blobFailures, "missing", c.Missing}, {blobFailures, "unavailable", c.Errors},
	} {
		send(to, v.metric, prometheus.CounterValue, float64(v.n), []string{v.label})
	}
	send(to, blobDeleted, prometheus.CounterValue, float64(c.Deleted), nil)
}
