// Package trace records the balancer's share of a task as OpenTelemetry spans.
//
//	dispatch.Options{Tracer: trace.NewBalancer(provider)}
package trace

import (
	"context"
	"strconv"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/wire/spans"
)

var producing = trace.WithSpanKind(trace.SpanKindProducer)

// balancer creates spans for tasks with a sampled W3C trace context from their client. A
// span "queue" covers the time that the task waits, and a span "attempt N" the time that
// a worker has it. Both are children of the client's span.
//
// Spans are created while the dispatcher's mutex is held, which takes about 8 µs per
// sampled task (see docs/operate/monitoring.md). There is no I/O and no waiting, because a batch
// span processor drops spans when its queue is full. Under high load, clients should
// therefore sample.
type balancer struct{ tracer trace.Tracer }

// NewBalancer creates spans with the provider. Its span processors must not block.
func NewBalancer(p trace.TracerProvider) dispatch.Tracer {
	return &balancer{p.Tracer("reparto/balancer")}
}

// Follow implements dispatch.Tracer.
func (b *balancer) Follow(t *task.Task, since time.Time) dispatch.Trail {
	if !sampled(t.Metadata[task.TraceParent]) {
		return nil
	}
	// This context only carries values, so it needs no cancellation.
	ctx := spans.W3C.Extract(context.Background(), propagation.MapCarrier(t.Metadata))
	if !trace.SpanContextFromContext(ctx).IsSampled() {
		return nil
	}
	return &trail{
		tracer: b.tracer, parent: ctx, hasState: t.Metadata[task.TraceState] != "", since: since,
		function: t.Function, id: t.ID,
	}
}

// sampled checks the sampled flag of a traceparent and does not validate the rest:
//
//	00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01
func sampled(traceparent string) bool {
	const last = 54
	if len(traceparent) <= last {
		return false
	}
	flags, err := strconv.ParseUint(traceparent[last:last+1], 16, 8)
	return err == nil && flags&1 == 1
}

// trail is the trace of one task, which is either waiting or has a span for its attempt.
type trail struct {
	tracer   trace.Tracer
	parent   context.Context // carries the client's span and nothing else
	hasState bool
	function string
	id       string

	since   time.Time // start of the current wait
	why     string    // the event that made the task wait again; "" at first
	reason  string
	attempt trace.Span // nil while the task waits
}

// Assigned implements dispatch.Trail.
func (t *trail) Assigned(h dispatch.AttemptStart) map[string]string {
	now := time.Now()
	t.waited(now, nil)
	ctx, span := t.tracer.Start(t.parent, "attempt "+strconv.Itoa(h.Attempt), trace.WithTimestamp(now), producing,
		trace.WithAttributes(attribute.String("messaging.system", "reparto"), attribute.String("messaging.destination.name", t.function),
			attribute.String("messaging.message.id", t.id), attribute.Int("reparto.attempt", h.Attempt), attribute.String("reparto.worker_id", h.WorkerID)))
	t.attempt = span
	if h.Resumed {
		span.SetAttributes(attribute.Bool("reparto.resumed", true))
	}
	if !span.IsRecording() { // the sampler dropped the span, so the client's span stays the worker's parent
		return nil
	}
	carry := propagation.MapCarrier{}
	spans.W3C.Inject(ctx, carry)
	if t.hasState && carry[task.TraceState] == "" {
		carry[task.TraceState] = "" // the client's tracestate belongs to another span
	}
	return carry
}

// waited records the span of a wait that ended with an assignment, or with the outcome o.
func (t *trail) waited(now time.Time, o *task.Outcome) {
	_, span := t.tracer.Start(t.parent, "queue", trace.WithTimestamp(t.since), trace.WithAttributes(
		attribute.String("messaging.system", "reparto"), attribute.String("messaging.destination.name", t.function), attribute.String("messaging.message.id", t.id)))
	if t.why != "" {
		span.AddEvent(t.why, trace.WithTimestamp(t.since), trace.WithAttributes(attribute.String("reason", spans.Text(t.reason))))
	}
	if o != nil {
		recordOutcome(span, o)
	}
	span.End(trace.WithTimestamp(now))
}

// again records why the task waits again.
func (t *trail) again(why, reason string) { t.why, t.reason = why, reason }

// Ended implements dispatch.Trail.
func (t *trail) Ended(e dispatch.AttemptEnd) {
	span := t.attempt
	if span == nil {
		return
	}
	t.attempt, t.since = nil, time.Now()
	switch f := e.Failure; {
	case e.Kind == dispatch.CancelledAttempt:
		t.again("retry", e.Reason)
		span.AddEvent("cancel", trace.WithAttributes(attribute.String("reason", spans.Text(e.Reason))))
		outcome(span, "cancelled")
		if e.Reason == task.CancelAttemptTimeout || e.Reason == task.CancelDeadline {
			spans.Fail(span, e.Reason, "it took too long")
		}
	case e.Kind == dispatch.WorkerLost:
		t.again("worker lost", e.Reason)
		span.AddEvent("worker lost", trace.WithAttributes(attribute.String("reason", spans.Text(e.Reason))))
		outcome(span, "lost")
		spans.Fail(span, task.ReasonWorkerLost, e.Reason)
	case e.Suspended:
		t.again("suspended", task.ReasonSuspended)
		outcome(span, "suspended")
	case e.Kind == dispatch.NotSent:
		t.again("not sent", e.Reason)
		outcome(span, "not sent")
		spans.Fail(span, task.CancelStore, e.Reason)
	case f != nil:
		t.again("retry", f.Reason)
		outcome(span, "failed")
		spans.Fail(span, f.Reason, f.Reason) // without the message, which may quote the payload
	default:
		outcome(span, "succeeded")
	}
	span.End(trace.WithTimestamp(t.since))
}

// Finished implements dispatch.Trail.
func (t *trail) Finished(o *task.Outcome) {
	switch {
	case t.attempt != nil:
		recordOutcome(t.attempt, o)
		t.attempt.End()
		t.attempt = nil
	case !o.WasRunning:
		t.waited(time.Now(), o)
	}
}

// recordOutcome records a task's outcome on its last span.
func recordOutcome(span trace.Span, o *task.Outcome) {
	outcome(span, strings.ToLower(o.State.String()))
	reason := ""
	if o.Failure != nil {
		reason = o.Failure.Reason
	}
	switch o.State {
	case task.Expired:
		spans.Fail(span, task.CancelDeadline, "its time was up")
	case task.Failed:
		spans.Fail(span, reason, reason) // without the message, which may quote the payload
	case task.Cancelled:
		span.AddEvent("cancel", trace.WithAttributes(attribute.String("reason", spans.Text(reason))))
	}
}

func outcome(span trace.Span, word string) {
	span.SetAttributes(attribute.String("reparto.outcome", word))
}
