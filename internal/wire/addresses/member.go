package addresses

import (
	"context"
	"net/netip"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

// member is the connection to one balancer, at whichever address that has.
type member struct {
	conn     *grpc.ClientConn
	resolver *manual.Resolver
	stop     context.CancelFunc // ends its Run; nil until that is called
	silent   bool               // it has no Run yet, and its address has failed to answer

	// Guarded by group.mu.
	address    netip.AddrPort
	balancer   *identity       // nil before the first session
	session    context.Context // of the latest one
	endSession context.CancelFunc
	keepUntil  time.Time // if its balancer is gone
	dropped    bool      // its Run was stopped for that, or has returned
}

func (g *group) dial(address netip.AddrPort) (m *member, err error) {
	m = &member{resolver: manual.NewBuilderWithScheme("dns")} // the scheme of HOST:PORT
	m.connectTo(address)
	options := []grpc.DialOption{grpc.WithResolvers(m.resolver), grpc.WithChainStreamInterceptor(g.guard(m))}
	// With HTTPS_PROXY, gRPC skips the resolver, and lets the proxy choose an address of the name. That is right for a
	// single address, and a proxy may allow only names.
	if len(g.listed) > 1 {
		options = append(options, grpc.WithLocalDNSResolution())
	}
	m.conn, err = g.Dial(options...)
	return m, err
}

func (g *group) addressOf(m *member) netip.AddrPort {
	g.mu.Lock()
	defer g.mu.Unlock()
	return m.address
}

func (m *member) connectTo(address netip.AddrPort) {
	m.address = address
	m.resolver.UpdateState(resolver.State{Addresses: []resolver.Address{{Addr: address.String()}}})
}

func (m *member) serves(id identity) bool { return m.balancer != nil && *m.balancer == id }

func (m *member) inSession() bool { return m.session != nil && m.session.Err() == nil }
