package heads

import (
	"errors"
	"net"
	"sync"

	"golang.org/x/net/http2"
)

// maxLines allows for the lines that are not in http.Request.Header: the request line, Host and Transfer-Encoding.
const maxLines = Max + 3

// Listener returns l with connections that stop a request of HTTP/1 while its headers arrive. Use it for a port without
// TLS. HTTP/2 needs no such stop: its limit in bytes counts 32 more for each header.
func Listener(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

// Accept returns the next connection.
func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// conn counts the lines that arrive while the server waits for the head of a request.
type conn struct {
	net.Conn

	mu      sync.Mutex
	first   []byte // the beginning of the input, up to the length of HTTP/2's preface
	serving bool   // the head is complete, so the input is a body
	lines   int    // since the last empty line
	inLine  bool   // the present line is not empty
}

// expectHead tells a connection of this package whether the server waits for a head.
func expectHead(c any, expects bool) {
	if c, ok := c.(interface{ setServing(bool) }); ok {
		c.setServing(!expects)
	}
}

func (c *conn) setServing(serving bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.serving, c.lines, c.inLine = serving, 0, false
}

// Read replaces the rest of a head that has too many lines with one endless line. The server then reaches its
// MaxHeaderBytes at once, answers 431, and closes the connection. For an error, it would answer 400 or nothing.
func (c *conn) Read(b []byte) (int, error) {
	if c.hasTooManyLines() {
		for i := range b {
			b[i] = 'x'
		}
		return len(b), nil
	}
	n, err := c.Conn.Read(b)
	c.arrived(b[:n])
	return n, err
}

func (c *conn) hasTooManyLines() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lines > maxLines
}

// arrived counts the lines of b. It may count the beginning of a body, but the server reads no more of that before the
// handler has reset the count.
func (c *conn) arrived(b []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.first = append(c.first, b[:min(len(b), len(http2.ClientPreface)-len(c.first))]...)
	if c.serving || string(c.first) == http2.ClientPreface {
		return
	}
	for _, char := range b {
		switch {
		case char == '\n' && c.inLine:
			c.lines, c.inLine = c.lines+1, false
		case char == '\n':
			c.lines = 0
		case char != '\r':
			c.inLine = true
		}
	}
}

// NetConn returns the connection that c wraps.
func (c *conn) NetConn() net.Conn { return c.Conn }

// CloseWrite closes the sending side. The server calls it so that a client can read a refusal while it still sends.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
