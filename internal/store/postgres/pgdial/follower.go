package pgdial

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"
)

// Follower keeps many connections on one server. Once one of them has reached another server, it
// closes those to the earlier one. That server may be silent, and each connection would otherwise
// wait for its own time limits. Later connections try the host of the new server first.
//
// The zero Follower is ready to use. Its methods may be called concurrently.
type Follower struct {
	mu      sync.Mutex // guards what follows, and the fields of each route and socket
	server  string     // identifies the server that was reached last; empty before the first
	address string     // at which it was reached
	host    string     // the name in the URL that has led to address; empty for a Unix socket
	sockets map[*socket]struct{}
}

// route is one connection: its attempts at each host, and later its requests to cancel a statement.
type route struct {
	f        *Follower
	dial     pgconn.DialFunc
	lookup   pgconn.LookupFunc
	resolved map[string]string // the name of the host of each address that it may try
	address  string            // of its last attempt
	server   string            // empty until an attempt has succeeded
}

// socket is a connection of the network, from the beginning of its dial until it is closed.
type socket struct {
	net.Conn // nil during the dial
	route    *route
	address  string
	abort    context.CancelFunc // ends the dial
}

var errReplaced = errors.New("another server has taken the place of this one")

// Add makes the connection that c describes one of those of f. Use each c for one connection.
func (f *Follower) Add(c *pgconn.Config) {
	r := &route{f: f, dial: c.DialFunc, lookup: c.LookupFunc, resolved: map[string]string{}}
	c.DialFunc = r.open
	c.AfterConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		ctx, cancel := context.WithTimeout(ctx, cmp.Or(c.ConnectTimeout, defaultPatience)) // pgconn's limit has ended
		defer cancel()
		return r.identify(ctx, conn)
	}
	f.mu.Lock()
	host, address := f.host, f.address
	f.mu.Unlock()
	ip, port, _ := net.SplitHostPort(address) // both are empty unless there is a host to prefer
	hosts := append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
	hosts = toFront(hosts, func(h *pgconn.FallbackConfig) bool { return h.Host == host && portOf(h) == port })
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = hosts[0].Host, hosts[0].Port, hosts[0].TLSConfig, hosts[1:]
	c.LookupFunc = func(ctx context.Context, name string) ([]string, error) {
		ips, err := r.resolve(ctx, name, hosts)
		return toFront(ips, func(other string) bool { return other == ip }), err
	}
}

func portOf(h *pgconn.FallbackConfig) string { return strconv.Itoa(int(h.Port)) }

// toFront returns the chosen elements and then the others, each in their order.
func toFront[T any](all []T, chosen func(T) bool) []T {
	front := slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !chosen(v) })
	return append(front, slices.DeleteFunc(all, chosen)...)
}

// resolve looks up the name of some of the hosts.
func (r *route) resolve(ctx context.Context, name string, hosts []*pgconn.FallbackConfig) ([]string, error) {
	ips, err := r.lookup(ctx, name)
	r.f.mu.Lock()
	defer r.f.mu.Unlock()
	for _, h := range hosts {
		for _, ip := range ips {
			if h.Host == name {
				r.resolved[net.JoinHostPort(ip, portOf(h))] = name
			}
		}
	}
	return ips, err
}

// open is the DialFunc of the connection.
func (r *route) open(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, abort := context.WithCancel(ctx)
	defer abort()
	s := &socket{route: r, address: address, abort: abort}
	if !r.f.begin(s) {
		return nil, errReplaced
	}
	conn, err := r.dial(ctx, network, address)
	r.f.mu.Lock()
	defer r.f.mu.Unlock()
	if _, wanted := r.f.sockets[s]; !wanted {
		if err == nil {
			_ = conn.Close() // nothing was sent on it
		}
		return nil, errReplaced
	}
	if err != nil {
		delete(r.f.sockets, s)
		return nil, err
	}
	s.Conn = conn
	return s, nil
}

// begin records a socket. It returns false if its connection belongs to an earlier server.
func (f *Follower) begin(s *socket) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if s.route.server != "" && s.route.server != f.server {
		return false
	}
	if f.sockets == nil {
		f.sockets = map[*socket]struct{}{}
	}
	f.sockets[s] = struct{}{}
	s.route.address = s.address
	return true
}

// Close implements net.Conn.
func (s *socket) Close() error {
	f := s.route.f
	f.mu.Lock()
	delete(f.sockets, s)
	f.mu.Unlock()
	return s.Conn.Close()
}

// identify asks a new connection which server it has reached.
func (r *route) identify(ctx context.Context, conn *pgconn.PgConn) error {
	results, err := conn.Exec(ctx, "SELECT extract(epoch FROM pg_postmaster_start_time())").ReadAll()
	if err != nil {
		return err
	}
	server := string(results[0].Rows[0][0])
	conn.CustomData()[serverKey] = server
	r.f.reached(r, server)
	return nil
}

const serverKey = "server"

// ServerOf identifies the running server that a connection of a Follower has reached.
func ServerOf(conn *pgconn.PgConn) string {
	server, _ := conn.CustomData()[serverKey].(string)
	return server
}

// reached records the server of a connection. If it is a new one, the others are left.
func (f *Follower) reached(r *route, server string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	replaced := f.server != "" && f.server != server
	r.server = server
	f.server, f.address, f.host = server, r.address, r.resolved[r.address]
	if !replaced {
		return
	}
	for s := range f.sockets {
		onItsWay := s.route.server == "" && s.address == f.address
		if s.route.server == server || onItsWay {
			continue
		}
		delete(f.sockets, s)
		s.abort()
		if s.Conn != nil {
			_ = s.Conn.Close() // its user gets the error
		}
	}
}
