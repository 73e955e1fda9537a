package dial

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/pickfirst"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
)

// policyName names gRPC's policy pick_first, extended by OnNewConnection.
const policyName = "reparto_pick_first"

func init() { balancer.Register(policyBuilder{}) }

type newConnectionKey struct{}

// newConnection is the value of newConnectionKey.
type newConnection struct {
	nextAddress bool
	made        atomic.Bool
}

// OnNewConnection returns a context for one call. That call and all later ones use a new
// connection, to the first of the target's addresses that answers; open calls continue on the
// old one. gRPC itself leaves a connection only after its keepalive has failed, and ends its calls
// then. The context has no effect on a connection that was made without Options.
func OnNewConnection(ctx context.Context) context.Context {
	return context.WithValue(ctx, newConnectionKey{}, &newConnection{})
}

// OnNextAddress is OnNewConnection, but the first of the target's addresses becomes the last.
func OnNextAddress(ctx context.Context) context.Context {
	return context.WithValue(ctx, newConnectionKey{}, &newConnection{nextAddress: true})
}

type policyBuilder struct{}

func (policyBuilder) Name() string { return policyName }

func (policyBuilder) Build(cc balancer.ClientConn, o balancer.BuildOptions) balancer.Balancer {
	p := &policy{ClientConn: cc, options: o}
	p.child = p.newChild()
	return p
}

// policy passes everything between gRPC and a pick_first, which it can replace.
type policy struct {
	balancer.ClientConn
	options balancer.BuildOptions

	mu       sync.Mutex
	child    balancer.Balancer
	resolved balancer.ClientConnState
	closed   bool
}

func (p *policy) newChild() balancer.Balancer {
	return balancer.Get(pickfirst.Name).Build(p, p.options)
}

func (p *policy) UpdateClientConnState(s balancer.ClientConnState) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resolved = s
	return p.child.UpdateClientConnState(s)
}

func (p *policy) ResolverError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.child.ResolverError(err)
}

// UpdateSubConnState is never called: pick_first gives each connection a listener.
func (p *policy) UpdateSubConnState(balancer.SubConn, balancer.SubConnState) {}

func (p *policy) ExitIdle() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.child.ExitIdle()
}

func (p *policy) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	p.child.Close()
}

// UpdateState is called by the child, possibly while p.mu is held.
func (p *policy) UpdateState(s balancer.State) {
	if s.ConnectivityState == connectivity.Ready {
		s.Picker = picker{s.Picker, p}
	}
	p.ClientConn.UpdateState(s)
}

// reconnect replaces the child. Closing it drains its connection.
func (p *policy) reconnect(nextAddress bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	if s := &p.resolved.ResolverState; nextAddress {
		s.Endpoints, s.Addresses = rotated(s.Endpoints), rotated(s.Addresses)
	}
	p.child.Close()
	p.child = p.newChild()
	_ = p.child.UpdateClientConnState(p.resolved) // without addresses, the child fails the calls
	p.ResolveNow(resolver.ResolveNowOptions{})
}

func rotated[T any](all []T) []T {
	if len(all) < 2 {
		return all
	}
	return slices.Concat(all[1:], all[:1])
}

// picker is that of a connection that is ready.
type picker struct {
	balancer.Picker
	policy *policy
}

func (k picker) Pick(call balancer.PickInfo) (balancer.PickResult, error) {
	if n, ok := call.Ctx.Value(newConnectionKey{}).(*newConnection); ok && !n.made.Swap(true) {
		k.policy.reconnect(n.nextAddress)
		return balancer.PickResult{}, balancer.ErrNoSubConnAvailable // gRPC asks the next picker
	}
	return k.Picker.Pick(call)
}
