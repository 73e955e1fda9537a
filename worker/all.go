package worker

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"

	"google.golang.org/grpc"

	"reparto/internal/wire/addresses"
	"reparto/internal/wire/optional"
)

// Balancers are all balancers behind one name, such as a headless service of Kubernetes.
type Balancers struct {
	// Target is HOST:PORT. Each address of the host must lead to another balancer. If it has
	// addresses of IPv4, those of IPv6 are ignored.
	Target string
	// DialOptions are passed to grpc.NewClient for each address. Certificates are checked against
	// the host's name. nil: DialOptions(nil), for connections in plaintext.
	DialOptions []grpc.DialOption
	// Resolver looks up the host every 5 s. nil: net.DefaultResolver.
	Resolver interface {
		LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	}
}

// RunAll calls Run for each address of the balancers, also for those that they get later. The
// worker has the same ID at all of them, and Options.Slots for each. A balancer that restarts at another
// address keeps its running tasks. OnRegistered may be called concurrently.
//
// If one Run returns because of an error or an operator, the others finish their tasks. RunAll
// returns when all have, with their errors.
func RunAll(ctx context.Context, b Balancers, h Handlers, options ...Options) error {
	o, err := optional.Merge(options).complete(h)
	if err != nil {
		return err
	}
	name, err := addresses.Parse(b.Target)
	if err != nil {
		return fmt.Errorf("worker: Balancers.Target: %w", err)
	}
	if b.DialOptions == nil {
		b.DialOptions = DialOptions(nil)
	}
	var registered atomic.Bool
	each := addresses.Options{
		Resolver: b.Resolver, Log: o.Log,
		Dial: func(only ...grpc.DialOption) (*grpc.ClientConn, error) {
			return grpc.NewClient(b.Target, append(slices.Clip(b.DialOptions), only...)...)
		},
		Run: func(ctx context.Context, conn *grpc.ClientConn, address func() string) error {
			own := o
			own.Log, own.Reconnecting = o.Log.With("balancer", address()), o.Reconnecting || registered.Load()
			own.OnRegistered = func(r Registration) {
				if registered.Store(true); o.OnRegistered != nil {
					r.Address = address()
					o.OnRegistered(r)
				}
			}
			return own.run(ctx, conn, h)
		},
	}
	return o.withHooks(ctx, func() error { return name.Serve(ctx, each) })
}
