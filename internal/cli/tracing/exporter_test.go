package tracing

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
)

type refusingExporter struct{ sdk.SpanExporter }

func (refusingExporter) ExportSpans(context.Context, []sdk.ReadOnlySpan) error {
	return errors.New("connection refused")
}

func TestExporter_LostSpans_LogsTheTotalOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		e := newCountingExporter(refusingExporter{}, slog.New(slog.NewTextHandler(&log, nil)))
		twoSpans := tracetest.SpanStubs{{Name: "a"}, {Name: "b"}}.Snapshots()
		for range 8 {
			if err := e.ExportSpans(t.Context(), twoSpans); err != nil {
				t.Error(err) // the SDK would log it each time
			}
			time.Sleep(15 * time.Second)
		}
		lines := strings.Split(strings.TrimSpace(log.String()), "\n")
		if len(lines) != 2 || !strings.HasSuffix(lines[0], `refused" spans_lost=2`) || !strings.HasSuffix(lines[1], "spans_lost=10") {
			t.Errorf("in two minutes the log says\n%s", &log)
		}
	})
}
