// Package spans has the common parts of the OpenTelemetry spans that the SDKs and the
// balancer create for tasks.
package spans

import (
	"context"
	"maps"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"reparto/internal/text/clip"
)

// The balancer's limits for metadata, and the keys of a W3C context.
const (
	maxMetadataItems = 64
	maxMetadataBytes = 16 << 10

	traceParent = "traceparent"
	traceState  = "tracestate"
)

// W3C carries a span's context in a task's metadata.
var W3C propagation.TraceContext

// Send starts the span of a task that is sent. Its parent is the span in ctx or, if there
// is none, the one in the metadata. Send returns the metadata to send with the task and
// does not change its argument. verb is "submit" or "enqueue"; id may be empty.
func Send(ctx context.Context, tracer trace.Tracer, kind trace.SpanStartOption, verb, function, id string, metadata map[string]string) (trace.Span, map[string]string) {
	if metadata[traceParent] != "" && !trace.SpanContextFromContext(ctx).IsValid() {
		ctx = W3C.Extract(ctx, propagation.MapCarrier(metadata))
	}
	function = Text(function)
	attributes := make([]attribute.KeyValue, 3, 4)
	attributes[0] = attribute.String("messaging.system", "reparto")
	attributes[1] = attribute.String("messaging.operation.type", "send")
	attributes[2] = attribute.String("messaging.destination.name", function)
	if id != "" {
		attributes = append(attributes, attribute.String("messaging.message.id", Text(id)))
	}
	ctx, span := tracer.Start(ctx, verb+" "+function, kind, trace.WithAttributes(attributes...))
	return span, Inject(ctx, metadata)
}

// Inject returns the metadata together with the W3C context, as much of it as fits.
func Inject(ctx context.Context, metadata map[string]string) map[string]string {
	carrier := propagation.MapCarrier{}
	W3C.Inject(ctx, carrier)
	if len(carrier) == 0 {
		return metadata
	}
	if len(metadata) == 0 {
		return carrier
	}
	with := make(map[string]string, len(metadata)+len(carrier))
	maps.Copy(with, metadata)
	delete(with, traceState) // it belongs to the previous parent
	maps.Copy(with, carrier)
	if !fits(with) {
		delete(with, traceState)
	}
	if !fits(with) {
		return metadata
	}
	return with
}

func fits(metadata map[string]string) bool {
	size := 0
	for k, v := range metadata {
		size += len(k) + len(v)
	}
	return len(metadata) <= maxMetadataItems && size <= maxMetadataBytes
}

// Fail marks a span as failed.
func Fail(span trace.Span, reason, message string) {
	span.SetAttributes(attribute.String("error.type", Text(reason)))
	span.SetStatus(codes.Error, Text(message))
}

// maxText is the longest text in a span, in bytes; the rest is cut.
const maxText = 1024

// Text cuts s and makes it valid UTF-8: one invalid string would make the whole export
// fail.
func Text(s string) string {
	return clip.Valid(s, maxText)
}
