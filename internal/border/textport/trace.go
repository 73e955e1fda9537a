package textport

import (
	"cmp"
	"context"
	"errors"
	"maps"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"reparto/client"
	"reparto/worker"
)

// traced adds to a Balancer the same spans that the SDKs create. Text programs send no
// trace context, so each task starts a new trace.
type traced struct {
	Balancer
	submits, processes trace.Tracer
}

func newTraced(b Balancer, p trace.TracerProvider) Balancer {
	if p == nil {
		return b
	}
	return &traced{b, p.Tracer("reparto/client"), p.Tracer("reparto/worker")}
}

var w3c propagation.TraceContext

// Client implements Balancer. A task's span ends before done is called.
func (b *traced) Client(ctx context.Context) (submit Submit, leave func()) {
	inner, leave := b.Balancer.Client(ctx)
	return func(t client.Task, done func(client.Outcome, error)) {
		within, span := b.submits.Start(ctx, "submit "+t.Function, trace.WithSpanKind(trace.SpanKindClient), about("send", t.Function, t.ID))
		carrier := propagation.MapCarrier{}
		w3c.Inject(within, carrier)
		maps.Copy(carrier, t.Metadata)
		t.Metadata = carrier
		inner(t, func(out client.Outcome, err error) {
			endSubmit(span, out, err)
			done(out, err)
		})
	}, leave
}

func about(operation, function, id string) trace.SpanStartOption {
	return trace.WithAttributes(attribute.String("messaging.system", "reparto"), attribute.String("messaging.operation.type", operation),
		attribute.String("messaging.destination.name", function), attribute.String("messaging.message.id", id))
}

func attemptAttributes(attempt int, workerID string) []attribute.KeyValue {
	return []attribute.KeyValue{attribute.Int("reparto.attempt", attempt), attribute.String("reparto.worker_id", workerID)}
}

func endSubmit(span trace.Span, out client.Outcome, err error) {
	reason, message := "", ""
	if verdict, ok := errors.AsType[*client.TaskError](err); ok {
		out.Attempt, out.WorkerID = verdict.Attempt, verdict.WorkerID
		reason, message = verdict.Reason, verdict.Reason // the message may quote the payload
	} else if fault, ok := errors.AsType[*client.Error](err); ok {
		reason, message = fault.Reason, fault.Message
	} else if err != nil {
		message = err.Error()
	}
	if out.Attempt > 0 {
		span.SetAttributes(attemptAttributes(out.Attempt, out.WorkerID)...)
	}
	if err != nil {
		fail(span, cmp.Or(reason, "ERROR"), message)
	}
	span.End()
}

func fail(span trace.Span, reason, message string) {
	span.SetAttributes(attribute.String("error.type", reason))
	span.SetStatus(codes.Error, message)
}

// Work implements Balancer. The span of an attempt ends when the text worker has
// answered or disconnected.
func (b *traced) Work(ctx context.Context, w Worker, assign func(context.Context, worker.Task, func(Answer))) error {
	return b.Balancer.Work(ctx, w, func(ctx context.Context, t worker.Task, answer func(Answer)) {
		ctx, span := b.processes.Start(w3c.Extract(ctx, propagation.MapCarrier(t.Metadata)), "process "+t.Function,
			trace.WithSpanKind(trace.SpanKindConsumer), about("process", t.Function, t.ID), trace.WithAttributes(attemptAttributes(t.Attempt, w.ID)...))
		assign(ctx, t, func(a Answer) {
			switch {
			case a.Abandon:
				fail(span, "ABANDONED", "ABANDONED")
			case a.Err != nil:
				fail(span, a.Reason, a.Reason)
			}
			span.End()
			answer(a)
		})
	})
}
