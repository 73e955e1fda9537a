package client

import (
	"cmp"
	"context"
	"errors"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/trace"

	"reparto/internal/wire/spans"
)

// WithTracerProvider makes the Client create an OpenTelemetry span for each task: of kind
// CLIENT from Submit or SubmitFunc to the outcome, of kind PRODUCER from Enqueue until
// the task is on disk. Its parent is the span in the context or, if there is none, the
// one in the task's metadata.
//
// The task's metadata carry the W3C context (traceparent, tracestate) and replace
// existing values of these keys. Anything that would exceed the balancer's limit for
// metadata is left out. Default, and for nil: no spans, at no cost.
func WithTracerProvider(p trace.TracerProvider) Option {
	return func(c *options) {
		if c.tracer = nil; p != nil {
			c.tracer = p.Tracer("reparto/client")
		}
	}
}

// The kinds of spans.
var (
	calling   = trace.WithSpanKind(trace.SpanKindClient)
	producing = trace.WithSpanKind(trace.SpanKindProducer)
)

// submitTraced is submit with a span around it.
func (c *Client) submitTraced(ctx context.Context, k *call) (Outcome, error) {
	var span trace.Span
	span, k.task.Metadata = spans.Send(ctx, c.opt.tracer, calling, "submit", k.task.Function, k.task.ID, k.task.Metadata)
	out, err := c.submit(ctx, k)
	endSubmit(span, out, err)
	return out, err
}

// trace starts a span for a call of SubmitFunc. It returns the function to call instead
// of done, which ends the span first.
func (t *Task) trace(ctx context.Context, o *options, done func(Outcome, error)) func(Outcome, error) {
	var span trace.Span
	span, t.Metadata = spans.Send(ctx, o.tracer, calling, "submit", t.Function, t.ID, t.Metadata)
	return func(out Outcome, err error) {
		endSubmit(span, out, err)
		done(out, err)
	}
}

func endSubmit(span trace.Span, out Outcome, err error) {
	if span.IsRecording() {
		if e, ok := errors.AsType[*TaskError](err); ok { // a failed task has these attributes too
			out = Outcome{TaskID: e.TaskID, Attempt: e.Attempt, WorkerID: e.WorkerID}
		}
		if out.TaskID != "" {
			span.SetAttributes(attribute.String("messaging.message.id", spans.Text(out.TaskID)))
		}
		if out.Attempt > 0 {
			span.SetAttributes(attribute.Int("reparto.attempt", out.Attempt), attribute.String("reparto.worker_id", spans.Text(out.WorkerID)))
		}
	}
	endSpan(span, err)
}

// endSpan ends a span; an error becomes its status. For a failed task that is only the
// reason, because the message may quote the payload.
func endSpan(span trace.Span, err error) {
	if err != nil && span.IsRecording() {
		reason, message := "ERROR", err.Error()
		if e, ok := errors.AsType[*TaskError](err); ok {
			reason = cmp.Or(e.Reason, reason)
			message = reason
		} else if e, ok := errors.AsType[*Error](err); ok {
			reason = cmp.Or(e.Reason, e.Code.String())
		}
		spans.Fail(span, reason, message)
	}
	span.End()
}
