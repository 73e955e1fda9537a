package tracing

import (
	"context"
	"log/slog"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"golang.org/x/time/rate"
)

// countingExporter counts the spans of failed exports, and logs their total at most once a minute. The batch
// processor calls it from one goroutine.
type countingExporter struct {
	sdk.SpanExporter
	log     *slog.Logger
	lost    int // since the program started
	lostLog rate.Sometimes
}

func newCountingExporter(e sdk.SpanExporter, log *slog.Logger) *countingExporter {
	return &countingExporter{SpanExporter: e, log: log, lostLog: rate.Sometimes{Interval: time.Minute}}
}

// ExportSpans implements sdk.SpanExporter. It always returns nil, because the SDK would log each error.
func (c *countingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	if err := c.SpanExporter.ExportSpans(ctx, spans); err != nil {
		c.lost += len(spans)
		c.lostLog.Do(func() {
			c.log.Warn("traces can't be sent, and are lost; tasks go on", "error", err, "spans_lost", c.lost)
		})
	}
	return nil
}
