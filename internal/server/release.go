package server

import (
	"context"

	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"

	"reparto/internal/host/inmemory"
	"reparto/internal/wire/feature"
)

// announcedRelease returns api.Options.Release for a shared store with this floor. The SDKs within the balancer's own
// process are always accepted: they are replaced together with it, so their user can't upgrade all balancers first.
func announcedRelease(floor func() int) func(context.Context) int {
	return func(ctx context.Context) int {
		caller, known := peer.FromContext(ctx)
		embedded := known && caller.Addr == (inmemory.Address{})
		if embedded || ctx.Value(relayKey{}) != nil {
			return feature.Number
		}
		return min(floor(), feature.Number)
	}
}

type relayKey struct{}

// relayConn marks its calls as those of the balancer's own relay.
type relayConn struct{ grpc.ClientConnInterface }

func (c relayConn) Invoke(ctx context.Context, method string, req, resp any, o ...grpc.CallOption) error {
	return c.ClientConnInterface.Invoke(context.WithValue(ctx, relayKey{}, true), method, req, resp, o...)
}
