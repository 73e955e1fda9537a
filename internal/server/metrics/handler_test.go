package metrics

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"reparto/internal/api"
	"reparto/internal/api/textpeers"
	"reparto/internal/engine/dispatch"
)

// faulty has series that cannot be served: two of one function, labels that are not
// UTF-8, and a function with the reserved name "_other".
type faulty struct{ all }

func (faulty) Measures() dispatch.Measures {
	return dispatch.Measures{Functions: []dispatch.Measure{
		{Function: "good", Queued: 7, Dispatch: &dispatch.Histogram{}},
		{Function: "twice", Dispatch: &dispatch.Histogram{}}, {Function: "twice", Dispatch: &dispatch.Histogram{}},
		{Function: "\xff", Dispatch: &dispatch.Histogram{}},
		{Function: others}, {},
	}}
}

func (faulty) RefusalCounts() (calls, tasks map[api.Refused]uint64) {
	some := map[api.Refused]uint64{{Code: codes.Aborted, Reason: "\xff"}: 1, {Code: codes.Aborted, Reason: "FINE"}: 2}
	return some, some
}

// panicking panics in the middle of a scrape.
type panicking struct{ all }

func (panicking) TextPeers() textpeers.Counts { panic("a bug") }

func scrape(t *testing.T, h http.Handler) string {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(context.Background(), http.MethodGet, "/metrics", nil))
	if w.Code != http.StatusOK {
		t.Fatalf("status %d: %s", w.Code, w.Body)
	}
	return w.Body.String()
}

// TestHandler_BadSeries_OthersAreServed: invalid series are omitted, counted and logged;
// all others are served.
func TestHandler_BadSeries_OthersAreServed(t *testing.T) {
	for name, c := range map[string]struct {
		inside Dispatcher
		border Border
		served []string
	}{
		"labels": {faulty{}, faulty{}, []string{
			`reparto_queued_tasks{function="good"} 7`, `reparto_queued_tasks{function="twice"} 0`, `reparto_queued_tasks{function="_other"} 0`,
			`reparto_calls_refused_total{code="Aborted",reason="FINE"} 2`, `reparto_tasks_refused_total{reason="FINE"} 2`,
			"reparto_workers 0", "go_goroutines ",
		}},
		"panic": {all{}, panicking{}, []string{`reparto_queued_tasks{function="f"} 0`, "reparto_workers 0", "go_goroutines "}},
	} {
		t.Run(name, func(t *testing.T) {
			m := New(Build{Version: "\xff"})
			m.Watch(c.inside, c.border, all{})
			var log bytes.Buffer
			h := m.Handler(slog.New(slog.NewTextHandler(&log, nil)))
			page := scrape(t, h)
			for _, line := range c.served {
				if !strings.Contains(page, "\n"+line) {
					t.Errorf("%s is missing from\n%s", line, page)
				}
			}
			if n := strings.Count(page, `reparto_queued_tasks{function="_other"}`); n > 1 {
				t.Errorf("_other is served %d times", n)
			}
			if !strings.Contains(log.String(), "metrics are incomplete") {
				t.Errorf("the log says %q", &log)
			}
			if page = scrape(t, h); !strings.Contains(page, `promhttp_metric_handler_errors_total{cause="gathering"} 1`) {
				t.Errorf("the error is not counted:\n%s", page)
			}
		})
	}
}
