package worker

import (
	"context"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/spans"
)

// taskTracer creates the spans of a Run.
type taskTracer struct {
	tracer   trace.Tracer
	workerID string
}

// newTaskTracer returns nil if provider is nil.
func newTaskTracer(provider trace.TracerProvider, workerID string) *taskTracer {
	if provider == nil {
		return nil
	}
	return &taskTracer{tracer: provider.Tracer("reparto/worker"), workerID: workerID}
}

var (
	consumer = trace.WithSpanKind(trace.SpanKindConsumer)
	newRoot  = trace.WithNewRoot()
)

// Begin starts the span of a task and returns the context for its handler. If the task's
// metadata name no trace, the span begins a new one: a span in Run's own context has
// nothing to do with the task.
func (t *taskTracer) Begin(job context.Context, answer *pb.TaskResult, function string, metadata map[string]string) context.Context {
	function = spans.Text(function)
	about := trace.WithAttributes(
		attribute.String("messaging.system", "reparto"),
		attribute.String("messaging.operation.type", "process"),
		attribute.String("messaging.destination.name", function),
		attribute.String("messaging.message.id", spans.Text(answer.GetTaskId())),
		attribute.Int("reparto.attempt", int(answer.GetAttempt())),
		attribute.String("reparto.worker_id", t.workerID),
	)
	ctx := spans.W3C.Extract(job, propagation.MapCarrier(metadata))
	if ctx == job { // the metadata have no trace
		ctx, _ = t.tracer.Start(job, "process "+function, consumer, about, newRoot)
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
