// Package addresses keeps a connection to each address of a name, so that a worker serves all
// balancers behind it.
//
//	name, err := addresses.Parse("balancers.example:9090")
//	err = name.Serve(ctx, addresses.Options{Dial: dial, Run: run})
package addresses

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"
	"google.golang.org/grpc/resolver"
	"google.golang.org/grpc/resolver/manual"
)

// Interval is the time between two lookups, and the time limit of one.
const Interval = 5 * time.Second

// Resolver looks up names. A *net.Resolver is one.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// Name is a host and a port.
type Name struct {
	host string
	port uint16
}

// Parse returns the name in a target of the form HOST:PORT.
func Parse(target string) (Name, error) {
	host, port, err := net.SplitHostPort(target)
	number, bad := strconv.ParseUint(port, 10, 16)
	if err != nil || bad != nil || host == "" || host == "unix" || strings.Contains(host, "/") {
		return Name{}, fmt.Errorf("%.200q has no addresses to look up; give HOST:PORT", target)
	}
	return Name{host, uint16(number)}, nil
}

// Options say how to serve an address.
type Options struct {
	// Dial returns a client for the name, with the option that makes it connect to one address.
	// So certificates are checked against the name.
	Dial func(only grpc.DialOption) (*grpc.ClientConn, error)
	// Run serves one address. It must finish its work and return when ctx ends.
	Run func(ctx context.Context, conn *grpc.ClientConn, address string) error
	// Resolver is net.DefaultResolver by default.
	Resolver Resolver
	Log      *slog.Logger
}

// member is an address that is being served.
type member struct {
	conn    *grpc.ClientConn
	stop    context.CancelFunc
	dropped bool // the name has lost the address
}

// ending is the result of Options.Run.
type ending struct {
	address netip.AddrPort
	err     error
}

// group holds the state of one call of Serve.
type group struct {
	Name
	Options
	members map[netip.AddrPort]*member
	ended   chan ending
	failing bool // the last lookup has failed
}

// Serve calls Run for each address of the name, also for those that it gets later. An address that
// the name has lost is served until its connection breaks, since a balancer that stops may leave
// the name before its tasks have ended. While the name can't be looked up, nothing changes.
//
// If ctx ends, or any other Run returns, Serve stops all and returns their errors.
func (n Name) Serve(ctx context.Context, o Options) error {
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	g := &group{Name: n, Options: o, members: map[netip.AddrPort]*member{}, ended: make(chan ending)}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	again := time.NewTimer(0)
	defer again.Stop()
	var err error
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-again.C:
			if err = g.update(ctx); err != nil {
				stop()
			}
			again.Reset(g.pause())
		case e := <-g.ended:
			if !g.members[e.address].dropped {
				stop()
			}
			err = g.remove(e)
		}
	}
	for len(g.members) > 0 {
		err = errors.Join(err, g.remove(<-g.ended))
	}
	return err
}

// pause returns the time until the next lookup. A worker that starts together with its balancers
// should not be idle for long.
func (g *group) pause() time.Duration {
	if len(g.members) == 0 {
		return Interval / 5
	}
	return Interval
}

// update looks up the name, and starts and stops members.
func (g *group) update(ctx context.Context) error {
	found, err := g.lookUp(ctx)
	if err != nil && !g.failing && ctx.Err() == nil {
		g.Log.Warn("the balancers' name can't be looked up; trying again", "host", g.host, "error", err)
	}
	if g.failing = err != nil; g.failing {
		return nil
	}
	for address, m := range g.members {
		if !m.dropped && !slices.Contains(found, address) && m.conn.GetState() != connectivity.Ready {
			g.Log.Info("a balancer is gone", "balancer", address)
			m.dropped = true
			m.stop()
		}
	}
	for _, address := range found {
		if g.members[address] == nil {
			if err := g.add(ctx, address); err != nil {
				return err
			}
		}
	}
	return nil
}

// lookUp returns the addresses of IPv4, or those of IPv6 if there are none. A balancer may have one
// of each, and a worker may register there only once.
func (g *group) lookUp(ctx context.Context) (found []netip.AddrPort, err error) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()
	ips, err := g.Resolver.LookupNetIP(ctx, "ip", g.host)
	if err == nil && len(ips) == 0 {
		err = errors.New("it has no address")
	}
	v4 := slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() })
	for _, ip := range ips {
		if ip = ip.Unmap(); ip.Is4() == v4 {
			found = append(found, netip.AddrPortFrom(ip, g.port))
		}
	}
	return found, err
}

func (g *group) add(ctx context.Context, address netip.AddrPort) error {
	only := manual.NewBuilderWithScheme("dns") // the scheme of HOST:PORT
	only.InitialState(resolver.State{Addresses: []resolver.Address{{Addr: address.String()}}})
	conn, err := g.Dial(grpc.WithResolvers(only))
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancel(ctx)
	g.members[address] = &member{conn: conn, stop: stop}
	go func() { g.ended <- ending{address, g.Run(ctx, conn, address.String())} }()
	return nil
}

// remove forgets a member whose Run has returned, and returns the error for Serve.
func (g *group) remove(e ending) error {
	m := g.members[e.address]
	delete(g.members, e.address)
	m.stop()
	_ = m.conn.Close() // Run has reported any error
	switch {
	case e.err == nil:
	case m.dropped:
		g.Log.Warn("a balancer is gone, and has not got all its results", "balancer", e.address, "error", e.err)
	default:
		return fmt.Errorf("balancer %s: %w", e.address, e.err)
	}
	return nil
}
