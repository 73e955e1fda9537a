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
)

const (
	// Interval is the usual time between two lookups, and the time limit of one.
	Interval = 5 * time.Second
	// hurried is that time while there is no balancer, or one is missing.
	hurried = time.Second
	// patience is how long a balancer that is gone may take to get a new address.
	patience = time.Minute
)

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
	// Dial returns a client for the name, with the options that make it connect to one address.
	// So certificates are checked against the name.
	Dial func(only ...grpc.DialOption) (*grpc.ClientConn, error)
	// Run serves one balancer, whose address may change. It must cancel the context of each Work
	// stream that has ended, and finish its work and return when ctx ends.
	Run func(ctx context.Context, conn *grpc.ClientConn, address func() string) error
	// Resolver is net.DefaultResolver by default.
	Resolver Resolver
	Log      *slog.Logger
}

// Serve calls Run for each balancer of the name, also for those that it gets later. If a balancer
// restarts at another address, its connection follows it, so that the same Run claims its tasks.
//
// An address that the name has lost is served until its connection breaks, since a balancer that
// stops may leave the name before its tasks have ended. While the name can't be looked up, nothing
// changes. If ctx ends, or any other Run returns, Serve stops all and returns their errors.
func (n Name) Serve(ctx context.Context, o Options) error {
	if o.Resolver == nil {
		o.Resolver = net.DefaultResolver
	}
	g := &group{Name: n, Options: o, ended: make(chan ending)}
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	again := time.NewTimer(0)
	defer again.Stop()
	var errs error
	for stopping := ctx.Done(); stopping != nil || g.running > 0; {
		select {
		case <-stopping:
			stopping = nil
		case <-again.C:
			if err := g.update(ctx); err != nil && errs == nil {
				errs = err
				stop()
			}
			again.Reset(hurried)
		case e := <-g.ended:
			if final, err := g.end(e); final {
				errs = errors.Join(errs, err)
				stop()
			}
		}
	}
	for _, m := range g.members {
		_ = m.conn.Close() // Run has reported any error
	}
	return errs
}

// lookUp returns the addresses of IPv4, or those of IPv6 if there are none. A balancer may have one
// of each, and a worker may register there only once.
func (n Name) lookUp(ctx context.Context, r Resolver) (found []netip.AddrPort, err error) {
	ctx, cancel := context.WithTimeout(ctx, Interval)
	defer cancel()
	ips, err := r.LookupNetIP(ctx, "ip", n.host)
	if err == nil && len(ips) == 0 {
		err = errors.New("it has no address")
	}
	v4 := slices.ContainsFunc(ips, func(ip netip.Addr) bool { return ip.Unmap().Is4() })
	for _, ip := range ips {
		if ip = ip.Unmap(); ip.Is4() == v4 {
			found = append(found, netip.AddrPortFrom(ip, n.port))
		}
	}
	return found, err
}
