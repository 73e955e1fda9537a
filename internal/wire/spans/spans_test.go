package spans

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"go.opentelemetry.io/otel/trace"

	"reparto/internal/core/task"
)

// Tracing must not make valid metadata too large: what does not fit is left out.
func TestInject_MetadataNearTheLimits_StayValid(t *testing.T) {
	state, _ := trace.ParseTraceState("v=" + strings.Repeat("x", 200))
	ctx := trace.ContextWithSpanContext(t.Context(), trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, TraceState: state,
	}))
	items := func(n int) map[string]string {
		m := map[string]string{}
		for i := range n {
			m[fmt.Sprint("key", i)] = "v"
		}
		return m
	}
	bytes := func(n int) map[string]string { return map[string]string{"k": strings.Repeat("x", n-1)} }
	for _, c := range []struct {
		name          string
		m             map[string]string
		parent, state bool
	}{
		{"none", nil, true, true},
		{"62 entries", items(62), true, true},
		{"63 entries", items(63), true, false},
		{"64 entries", items(64), false, false},
		{"room for both", bytes(task.MaxMetadataBytes - 66 - 212), true, true},
		{"room for one", bytes(task.MaxMetadataBytes - 66), true, false},
		{"room for neither", bytes(task.MaxMetadataBytes - 65), false, false},
		{"too much already", bytes(task.MaxMetadataBytes + 1), false, false},
	} {
		before := maps.Clone(c.m)
		with := Inject(ctx, c.m)
		_, parent := with["traceparent"]
		_, state := with["tracestate"]
		if parent != c.parent || state != c.state {
			t.Errorf("%s: traceparent %v, tracestate %v", c.name, parent, state)
		}
		if was, is := task.CheckMetadata("m", c.m), task.CheckMetadata("m", with); (was == nil) != (is == nil) {
			t.Errorf("%s: was %v, is %v", c.name, was, is)
		}
		if !maps.Equal(c.m, before) {
			t.Errorf("%s: the caller's were written to", c.name)
		}
	}
}
