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
		if known && caller.Addr == (inmemory.Address{}) {
			return feature.Number
		}
		return min(floor(), feature.Number)
	}
}

// inProcess marks the calls of a connection as coming from the balancer's own process.
type inProcess struct{ grpc.ClientConnInterface }

func (c inProcess) Invoke(ctx context.Context, method string, req, resp any, o ...grpc.CallOption) error {
	ctx = peer.NewContext(ctx, &peer.Peer{Addr: inmemory.Address{}})
	return c.ClientConnInterface.Invoke(ctx, method, req, resp, o...)
}
