//go:build unix

package embedded_test

import (
	"net/http"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"reparto"
	"reparto/client"
)

func TestConsole_PrefixIsTheNameOfAPage_ServesAllPagesAndPolls(t *testing.T) {
	b := start(t, reparto.Options{Store: "memory:"})
	job := client.DurableTask{ID: "tasks", Function: "f", Payload: []byte("its payload")}
	_, err := b.Client().Enqueue(t.Context(), job)
	check(t, err)
	for _, prefix := range []string{"/tasks/", "/workers/", "/console/", "/admin/tasks/"} {
		firstPart := "/" + strings.Split(prefix, "/")[1]
		for _, stripped := range []string{"", prefix, strings.TrimSuffix(prefix, "/"), firstPart} {
			h := http.StripPrefix(stripped, b.Console(prefix))
			wantPage(t, h, prefix, "<h1>Overview")
			wantPage(t, h, prefix, "data-polls")
			wantPage(t, h, prefix+"tasks?state=QUEUED", "<h1>Tasks")
			wantPage(t, h, prefix+"workers", "<h1>Workers")
			wantPage(t, h, prefix+"tasks/tasks", "its payload")
		}
	}
}

func TestClient_ContextHasASpan_JobContinuesItsTrace(t *testing.T) {
	c := start(t, reparto.Options{Store: "memory:"}).Client()
	parentOf := func(traceID byte, job client.DurableTask) string {
		span := trace.NewSpanContext(trace.SpanContextConfig{TraceID: trace.TraceID{traceID}, SpanID: trace.SpanID{1}})
		_, err := c.Enqueue(trace.ContextWithSpanContext(t.Context(), span), job)
		check(t, err)
		stored, err := c.Get(t.Context(), job.ID, client.WithPayload())
		check(t, err)
		return stored.Metadata["traceparent"]
	}
	first := parentOf(0xa1, client.DurableTask{ID: "a", Function: "f"})
	repeat := parentOf(0xb2, client.DurableTask{ID: "a", Function: "f"})
	named := parentOf(0xc3, client.DurableTask{ID: "b", Function: "f", Metadata: map[string]string{"traceparent": first}})
	if !strings.HasPrefix(first, "00-a1") || repeat != first || named != first {
		t.Errorf("got %q, for a repeat %q, and with that in the metadata %q; want the first trace", first, repeat, named)
	}
}
