package worker

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/spans"
)

// tracing creates the spans of a Run.
type tracing struct {
	tracer   trace.Tracer
	workerID string
}

func newTracing(o *Options) *tracing {
	if o.TracerProvider == nil {
		return nil
	}
	return &tracing{tracer: o.TracerProvider.Tracer("reparto/worker"), workerID: o.ID}
}

var (
	consumer = trace.WithSpanKind(trace.SpanKindConsumer)
	newRoot  = trace.WithNewRoot()
)

// begin starts the span of a job and returns the context for its handler. If the task's
// metadata name no trace, the span begins a new one: a span in Run's own context has
// nothing to do with the task.
func (t *tracing) begin(j *job) context.Context {
	function := spans.Text(j.function)
	about := trace.WithAttributes(
		attribute.String("messaging.system", "reparto"),
		attribute.String("messaging.operation.type", "process"),
		attribute.String("messaging.destination.name", function),
		attribute.String("messaging.message.id", spans.Text(j.answer.TaskId)),
		attribute.Int("reparto.attempt", int(j.answer.Attempt)),
		attribute.String("reparto.worker_id", t.workerID),
	)
	ctx := spans.W3C.Extract(j, propagation.MapCarrier(j.metadata))
	if ctx == context.Context(j) { // the metadata have no trace
		ctx, _ = t.tracer.Start(j, "process "+function, consumer, about, newRoot)
		return ctx
	}
	ctx, _ = t.tracer.Start(ctx, "process "+function, consumer, about)
	return ctx
}

// endSpan ends the span in a handler's context. A failure's reason becomes the status;
// its message is left out, because it may quote the payload.
func endSpan(ctx context.Context, f *pb.Failure, abandoned error) {
	span := trace.SpanFromContext(ctx)
	switch {
	case f != nil:
		spans.Fail(span, f.GetReason(), f.GetReason())
	case abandoned != nil:
		spans.Fail(span, "ABANDONED", "ABANDONED")
	}
	span.End()
}
