package addresses

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "reparto/gen/reparto/v1"
)

// identity is what a balancer keeps when it restarts; see SEVERAL BALANCERS in worker.proto.
type identity struct{ store, node string }

var errElsewhere = errors.New("the balancer has left this address")

// identify asks the balancer behind conn. If that refuses, the identity is empty: a proxy may hide
// AdminService, and the registration reports wrong credentials.
func identify(ctx context.Context, conn *grpc.ClientConn) (identity, error) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()
	info, err := pb.NewAdminServiceClient(conn).GetServerInfo(ctx, &pb.GetServerInfoRequest{})
	if code := status.Code(err); code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled {
		return identity{}, err
	}
	return identity{info.GetStore(), info.GetNode()}, nil
}

// guard returns an interceptor that opens a session of m only if the balancer at its address is not
// that of another member.
func (g *group) guard(m *member) grpc.StreamClientInterceptor {
	return func(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, o ...grpc.CallOption) (grpc.ClientStream, error) {
		if method == pb.WorkerService_Work_FullMethodName {
			address := g.addressOf(m)
			id, err := identify(ctx, conn)
			if err != nil {
				return nil, err
			}
			if ctx, err = g.beginSession(ctx, m, address, id); err != nil {
				return nil, err
			}
		}
		return open(ctx, desc, conn, method, o...)
	}
}

// beginSession returns the context for a session of m, which has found the balancer id at address.
func (g *group) beginSession(ctx context.Context, m *member, address netip.AddrPort, id identity) (context.Context, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if m.address != address || !m.serves(id) && (!g.lists(m) || g.handOver(m, id)) {
		return nil, errElsewhere
	}
	m.balancer = &id
	m.session, m.endSession = context.WithCancel(ctx)
	return m.session, nil
}

// handOver looks for the member whose balancer m has found, and exchanges their addresses. It reports
// whether there is one. The caller holds g.mu.
func (g *group) handOver(m *member, id identity) bool {
	i := slices.IndexFunc(g.members, func(o *member) bool { return id.node != "" && g.missing(o) && o.serves(id) })
	if i < 0 && m.balancer == nil { // it may have a new name too, like a pod of a Deployment
		i = slices.IndexFunc(g.members, func(o *member) bool { return g.missing(o) && g.gone(o) && o.balancer.store == id.store })
	}
	if i < 0 {
		return false
	}
	owner := g.members[i]
	from, to := owner.address, m.address
	g.Log.Info("a balancer has a new address", "balancer", to, "was", from)
	owner.balancer = &id
	owner.endSession() // the old connection may have broken unnoticed
	owner.connectTo(to)
	m.connectTo(from)
	return true
}

// lists reports whether the name has the address of m. The caller holds g.mu, also for the next two.
func (g *group) lists(m *member) bool { return slices.Contains(g.listed, m.address) }

// missing reports whether m has a balancer that may be at another address by now.
func (g *group) missing(m *member) bool {
	return m.balancer != nil && !m.dropped && (!g.lists(m) || !m.inSession())
}

// gone reports whether m has neither a session nor an address of the name.
func (g *group) gone(m *member) bool { return !g.lists(m) && !m.inSession() }
