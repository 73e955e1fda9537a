package forward

import "context"

type forwarderKey struct{}

// AsForwarder returns a context that makes worker.Run forward, as FORWARDING in worker.proto describes: the handlers
// pass requests on to an HTTP server, and tasks that don't stream are refused. It is not one of worker.Options, because
// only reparto-worker --forward has such handlers.
func AsForwarder(ctx context.Context) context.Context {
	return context.WithValue(ctx, forwarderKey{}, true)
}

// IsForwarder reports whether a context comes from AsForwarder.
func IsForwarder(ctx context.Context) bool { return ctx.Value(forwarderKey{}) != nil }
