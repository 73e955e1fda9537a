package worker

import (
	"context"
	"errors"
	"maps"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"reparto/gen/reason"
	"reparto/internal/wire/spans"
	"reparto/worker/internal/failure"
)

const traceparentKey = "traceparent"

// tracerOf returns the tracer of the worker that runs the handler with this context, or nil.
func tracerOf(ctx context.Context) *taskTracer {
	if j, ok := ctx.Value(jobKey{}).(*job); ok {
		return j.pool.tracing
	}
	return nil
}

// traceStep calls the function of a step, in a span if the worker makes any.
func traceStep[T any](ctx context.Context, name string, f func(context.Context) (T, error)) (T, error) {
	t := tracerOf(ctx)
	if t == nil {
		value, err := f(ctx)
		return value, failure.Finite(err)
	}
	ctx, span := t.tracer.Start(ctx, "step", trace.WithAttributes(attribute.String("reparto.step", name)))
	why := reasonPanic // unless f returns
	defer func() {
		if why != "" {
			spans.Fail(span, why, why)
		}
		span.End()
	}()
	value, err := f(ctx)
	err = failure.Finite(err)
	why = stepReason(ctx, err)
	return value, err
}

// stepReason returns the reason of the error with which a step's function has ended; "" if that is no failure.
func stepReason(ctx context.Context, err error) string {
	e := failure.Combine(err)
	switch {
	case err == nil || e.Snooze || errors.Is(err, ErrSuspended):
		return ""
	case errors.Is(context.Cause(ctx), ErrStepTimeout):
		return string(reason.StepTimeout)
	}
	return failure.New(e.Reason, "").GetReason()
}

// childMetadata returns a copy of a child's metadata, with the span of ctx unless they name one.
func childMetadata(ctx context.Context, metadata map[string]string) map[string]string {
	if tracerOf(ctx) != nil && metadata[traceparentKey] == "" {
		metadata = spans.Inject(ctx, metadata)
	}
	return maps.Clone(metadata)
}

// newTraceparent returns that of the span in ctx if the span has begun a trace, since the metadata have none.
func newTraceparent(ctx context.Context, metadata map[string]string) string {
	if metadata[traceparentKey] != "" {
		return ""
	}
	carrier := propagation.MapCarrier{}
	spans.W3C.Inject(ctx, carrier)
	return carrier[traceparentKey]
}
