package tracing

import (
	"context"
	"log/slog"
	"sync"
	"time"

	sdk "go.opentelemetry.io/otel/sdk/trace"
)

const (
	tries    = 3
	pause    = time.Second // before the second try; doubled before the third
	logEvery = time.Minute
)

// retryingExporter retries exports for a few seconds, so that the collector can be
// restarted. It logs lost spans at most once a minute. The batch processor calls it from
// one goroutine.
type retryingExporter struct {
	sdk.SpanExporter
	log     *slog.Logger
	leaving chan struct{}
	left    sync.Once

	lost   int       // spans lost since the last log line
	logged time.Time // time of the last log line; zero if no spans were lost since the last success
}

func newRetryingExporter(e sdk.SpanExporter, log *slog.Logger) *retryingExporter {
	return &retryingExporter{SpanExporter: e, log: log, leaving: make(chan struct{})}
}

// leave disables all further retries.
func (p *retryingExporter) leave() { p.left.Do(func() { close(p.leaving) }) }

// ExportSpans implements sdk.SpanExporter. It always returns nil and logs errors itself,
// at most once a minute, because the SDK would log each one.
func (p *retryingExporter) ExportSpans(ctx context.Context, spans []sdk.ReadOnlySpan) error {
	err := p.SpanExporter.ExportSpans(ctx, spans)
	for n := 1; err != nil && n < tries && p.wait(ctx, time.Duration(n)*pause); n++ {
		err = p.SpanExporter.ExportSpans(ctx, spans)
	}
	if err == nil {
		if !p.logged.IsZero() {
			p.log.Info("traces are sent again", "spans_lost", p.lost)
			p.logged, p.lost = time.Time{}, 0
		}
		return nil
	}
	p.lost += len(spans)
	if now := time.Now(); p.logged.IsZero() || now.Sub(p.logged) >= logEvery {
		p.log.Warn("traces can't be sent, and are lost; tasks go on", "error", err, "spans_lost", p.lost)
		p.logged, p.lost = now, 0
	}
	return nil
}

// wait waits for d and reports whether to try again.
func (p *retryingExporter) wait(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-p.leaving:
	case <-ctx.Done():
	}
	return false
}

// errorLog logs errors of the SDK, each message at most once a minute. It may be called
// concurrently.
type errorLog struct {
	log *slog.Logger

	mu     sync.Mutex
	logged map[string]time.Time // at most maxLoggedMessages
}

const maxLoggedMessages = 100

func newErrorLog(log *slog.Logger) *errorLog {
	return &errorLog{log: log, logged: map[string]time.Time{}}
}

// Handle implements otel.ErrorHandler.
func (q *errorLog) Handle(err error) {
	now, complaint := time.Now(), err.Error()
	q.mu.Lock()
	defer q.mu.Unlock()
	if last, said := q.logged[complaint]; said && now.Sub(last) < logEvery {
		return
	}
	if len(q.logged) >= maxLoggedMessages {
		clear(q.logged)
	}
	q.logged[complaint] = now
	q.log.Warn("traces", "error", err)
}
