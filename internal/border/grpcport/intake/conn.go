package intake

import (
	"net"
	"slices"
	"sync"
	"sync/atomic"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/mem"
)

// Listener returns l with connections on which large messages wait for memory. Use it for
// a server without credentials, and Credentials for one with them.
func (g *Gate) Listener(l net.Listener) net.Listener { return listener{l, g} }

type listener struct {
	net.Listener
	gate *Gate
}

// Accept returns the next connection.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return l.gate.conn(c), nil
}

// Credentials returns c with connections on which large messages wait for memory. The
// Gate must work on unencrypted data, so it wraps the connections after the handshake.
func (g *Gate) Credentials(c credentials.TransportCredentials) credentials.TransportCredentials {
	return gatedCredentials{c, g}
}

type gatedCredentials struct {
	credentials.TransportCredentials
	gate *Gate
}

// ServerHandshake implements credentials.TransportCredentials.
func (c gatedCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	secure, info, err := c.TransportCredentials.ServerHandshake(raw)
	if err != nil {
		return nil, nil, err
	}
	return c.gate.conn(secure), info, nil
}

// Clone returns a copy.
func (c gatedCredentials) Clone() credentials.TransportCredentials {
	return gatedCredentials{c.TransportCredentials.Clone(), c.gate}
}

// conn is the server's end of a connection. gRPC reads it from one goroutine.
type conn struct {
	net.Conn
	gate  *Gate
	known atomic.Int32 // number of this connection's messages in Gate.known
	in    frames

	mu   sync.Mutex // serializes writes
	out  frames
	late []byte // delayed window updates that wait for the end of a frame
}

// readyReader is an interface that gRPC looks for: such a connection takes a buffer only
// when there is data to read.
type readyReader interface {
	ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error)
}

type readyConn struct {
	*conn
	ready readyReader
}

func (g *Gate) conn(c net.Conn) net.Conn {
	c = ready(c)
	k := &conn{Conn: c, gate: g, in: frames{rest: len(http2.ClientPreface)}}
	if r, ok := c.(readyReader); ok {
		return readyConn{k, r}
	}
	return k
}

// Read implements net.Conn.
func (c *conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.arrived(b[:n])
	return n, err
}

// ReadOnReady implements readyReader.
func (c readyConn) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	b, n, err := c.ready.ReadOnReady(size, pool)
	if b != nil {
		c.arrived((*b)[:n])
	}
	return b, n, err
}

func (c *conn) arrived(b []byte) {
	c.in.follow(b, func(f frame) {
		if c.known.Load() == 0 {
			return
		}
		switch f.kind {
		case http2.FrameData:
			c.gate.arrived(c, f.stream, f.size, f.flags.Has(http2.FlagDataEndStream))
		case http2.FrameRSTStream:
			c.gate.forget(c, f.stream)
		}
	})
}

// Write implements net.Conn. It removes the window updates that must wait.
func (c *conn) Write(b []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var waiting []int // their offsets in b
	c.out.follow(b, func(f frame) {
		switch {
		case f.kind == http2.FrameWindowUpdate && f.stream != 0 && f.at >= 0 && f.at+windowUpdateSize <= len(b):
			// A window update split between two writes passes unchecked, which is rare.
			if n := increment(b[f.at:]); n > c.gate.o.Window && !c.gate.admit(c, f.stream, n) {
				waiting = append(waiting, f.at)
			}
		case c.known.Load() == 0:
		case f.kind == http2.FrameRSTStream, f.kind == http2.FrameHeaders && f.flags.Has(http2.FlagHeadersEndStream):
			c.gate.forget(c, f.stream)
		}
	})
	rest := b
	if len(waiting) > 0 {
		rest = slices.Clone(b)
		for _, at := range slices.Backward(waiting) {
			rest = slices.Delete(rest, at, at+windowUpdateSize)
		}
	}
	if len(rest) > 0 {
		if n, err := c.Conn.Write(rest); err != nil {
			return n, err
		}
	}
	return len(b), c.writeLate()
}

// writeLate sends the delayed window updates, unless gRPC has written only part of a
// frame: then its next Write sends them. The caller holds c.mu.
func (c *conn) writeLate() error {
	if len(c.late) == 0 || !c.out.between() {
		return nil
	}
	_, err := c.Conn.Write(c.late)
	c.late = nil
	return err
}

// open lets the client send n more bytes on a stream. It may block as long as the client
// does not read.
func (c *conn) open(stream uint32, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.late = appendWindowUpdate(c.late, stream, n)
	_ = c.writeLate() // gRPC gets the same error and closes the connection
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.gate.forgetAll(c)
	return c.Conn.Close()
}
