package admission

import (
	"context"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc/peer"
)

// phase is what a Connection is used for at the moment.
type phase uint8

const (
	opening    phase = iota // it has not brought a request yet
	requesting              // a request is in progress, but no accepted call
	idle                    // its last request was refused, or answered at once
	served                  // its last request was an accepted call, whose response may still be on its way
	calling                 // it has an accepted call, and is never evicted
)

// Connection is a connection of EvictConnections. Its border reports the requests, and the api the accepted calls:
// those that hold memory of the account while they wait or stream. These methods may be called concurrently, and do
// nothing on nil.
type Connection struct {
	countedConn
	local  net.Addr
	closed chan struct{}

	mu       sync.Mutex
	requests int       // in progress
	calls    int       // accepted, and not ended
	resting  phase     // the phase while both are 0
	since    time.Time // of the last change of these
	evicted  bool
}

// localAddr carries a Connection to its calls: of a connection, gRPC passes on only the addresses.
type localAddr struct {
	net.Addr
	conn *Connection
}

// Network is not "tcp", for which libraries assume a *net.TCPAddr. gRPC's channelz would panic.
func (*localAddr) Network() string { return "evictable" }

// SocketAddr returns the socket's own address for the local address of a Connection, and any other address as it is.
func SocketAddr(local net.Addr) net.Addr {
	if a, ok := local.(*localAddr); ok {
		return a.Addr
	}
	return local
}

// LocalAddr returns an address in which ConnectionAt finds c; see also SocketAddr.
func (c *Connection) LocalAddr() net.Addr { return c.local }

// ConnectionAt returns the Connection that has this local address, or nil.
func ConnectionAt(local net.Addr) *Connection {
	if a, ok := local.(*localAddr); ok {
		return a.conn
	}
	return nil
}

// ConnectionOf returns the Connection of a call's peer, or nil.
func ConnectionOf(ctx context.Context) *Connection {
	if p, ok := peer.FromContext(ctx); ok {
		return ConnectionAt(p.LocalAddr)
	}
	return nil
}

// Closed returns a channel that is closed with the connection. c must not be nil.
func (c *Connection) Closed() <-chan struct{} { return c.closed }

// BeginRequest reports a request. Call EndRequest when it has been answered.
func (c *Connection) BeginRequest() {
	c.change(func() { c.requests, c.resting = c.requests+1, idle })
}

// EndRequest undoes BeginRequest.
func (c *Connection) EndRequest() {
	c.change(func() { c.requests-- })
}

// Hold protects c from eviction until Release is called. It returns false if c has been evicted: then the call must not
// be accepted, and needs no Release.
func (c *Connection) Hold() bool {
	return c.change(func() { c.calls++ })
}

// Release undoes Hold.
func (c *Connection) Release() {
	c.change(func() { c.calls, c.resting = c.calls-1, served })
}

// change runs f under the lock. It returns false, without running f, if c has been evicted.
func (c *Connection) change(f func()) bool {
	if c == nil {
		return true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.evicted {
		return false
	}
	f()
	c.since = time.Now()
	return true
}

func (c *Connection) state() (_ phase, since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.calls > 0:
		return calling, c.since
	case c.requests > 0:
		return requesting, c.since
	}
	return c.resting, c.since
}

// evictIfUnchanged closes c, unless it has been used after state has returned since.
func (c *Connection) evictIfUnchanged(since time.Time) bool {
	c.mu.Lock()
	evicted := c.calls == 0 && c.since.Equal(since)
	c.evicted = evicted
	c.mu.Unlock()
	if evicted {
		_ = c.Close() // its server gets an error from the next read, and cleans up
	}
	return evicted
}
