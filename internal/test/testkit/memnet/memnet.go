// Package memnet is a network in memory. Its connections block durably, so whole balancers, clients
// and workers can run inside testing/synctest.
//
//	n := memnet.New()
//	s, err := server.Listen(server.Options{Listener: n.Host().Listen("127.0.0.1:9090")})
//	c, err := client.Dial("127.0.0.1:9090", client.WithDialOptions(grpc.WithContextDialer(n.Host().Dial)))
package memnet

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"google.golang.org/grpc/test/bufconn"
)

// socketBuffer is how many bytes a connection takes in each direction before a write blocks.
const socketBuffer = 64 << 10

// Network connects its hosts. All methods of this package may be called concurrently.
type Network struct {
	mu        sync.Mutex // guards what follows, and the fields of hosts
	listeners map[string]*listener
	lastPort  uint16
}

// New returns a network without hosts.
func New() *Network { return &Network{listeners: map[string]*listener{}} }

// Host returns a new process on the network.
func (n *Network) Host() *Host { return &Host{n: n, conns: map[*conn]struct{}{}} }

// Host is one process. While its Gate is shut, no byte and no end of a connection passes to it or
// from it; they arrive afterwards.
type Host struct {
	Gate
	n     *Network
	conns map[*conn]struct{}
	dead  bool
}

// Listen opens a port at IP:PORT, in place of any that is there.
func (h *Host) Listen(address string) net.Listener {
	l := &listener{host: h, address: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)), accepted: make(chan net.Conn, 128), closed: make(chan struct{})}
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	h.n.listeners[address] = l
	return l
}

// Listening reports whether a port is open at address.
func (n *Network) Listening(address string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[address]
	return l != nil && !l.host.dead
}

// Dial connects to a port. It fails at once if none is open there.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	near, far, err := pipe(ctx)
	if err != nil {
		return nil, err
	}
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	l := h.n.listeners[address]
	if l == nil || h.dead || l.host.dead || len(l.accepted) == cap(l.accepted) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	h.n.lastPort++
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(h.n.lastPort)}
	l.accepted <- l.host.add(&conn{Conn: far, peer: h, local: l.address, remote: from})
	return h.add(&conn{Conn: near, peer: l.host, local: from, remote: l.address}), nil
}

// pipe returns the two ends of a buffered connection.
func pipe(ctx context.Context) (near, far net.Conn, err error) {
	l := bufconn.Listen(socketBuffer)
	var accepting sync.WaitGroup
	accepting.Go(func() { far, _ = l.Accept() }) // fails only if the dial does
	near, err = l.DialContext(ctx)
	_ = l.Close()
	accepting.Wait()
	return near, far, err
}

// add makes c a connection of h. The caller holds the network's mutex.
func (h *Host) add(c *conn) *conn {
	c.host, c.closed = h, make(chan struct{})
	h.conns[c] = struct{}{}
	return c
}

// Break closes the host's connections. It can make new ones.
func (h *Host) Break() {
	h.n.mu.Lock()
	conns := h.conns
	h.conns = map[*conn]struct{}{}
	h.n.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
}

// Kill closes the host's connections, and refuses all later ones.
func (h *Host) Kill() {
	h.n.mu.Lock()
	h.dead = true
	h.n.mu.Unlock()
	h.Break()
}

type listener struct {
	host     *Host
	address  *net.TCPAddr
	accepted chan net.Conn
	closed   chan struct{}
	closing  sync.Once
}

func (l *listener) Addr() net.Addr { return l.address }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.accepted:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	n := l.host.n
	n.mu.Lock()
	if n.listeners[l.address.String()] == l {
		delete(n.listeners, l.address.String())
	}
	n.mu.Unlock()
	l.closing.Do(func() { close(l.closed) })
	for {
		select {
		case c := <-l.accepted:
			_ = c.Close()
		default:
			return nil
		}
	}
}

type conn struct {
	net.Conn
	host, peer    *Host
	local, remote net.Addr
	closed        chan struct{}
	closing       sync.Once
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.peer.Pass(c.closed) || !c.host.Pass(c.closed) {
		return 0, net.ErrClosed
	}
	return n, err
}

// Write drops what the other end can't take any more, since only Read may reveal that it has closed.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	select {
	case <-c.closed:
		return n, net.ErrClosed
	default:
	}
	if errors.Is(err, io.ErrClosedPipe) {
		return len(p), nil
	}
	return n, err
}

func (c *conn) Close() error {
	c.host.n.mu.Lock()
	delete(c.host.conns, c)
	c.host.n.mu.Unlock()
	c.closing.Do(func() { close(c.closed) })
	return c.Conn.Close()
}
