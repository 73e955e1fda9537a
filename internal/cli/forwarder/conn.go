package forwarder

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http/httptrace"
	"sync/atomic"

	"reparto/internal/wire"
)

// serverConn is a connection to the server.
type serverConn struct {
	net.Conn
	// beforeRead is called once, before the next Read. See exchange.beforeWait.
	beforeRead atomic.Pointer[func()]
}

func (c *serverConn) Read(buffer []byte) (int, error) {
	if f := c.beforeRead.Swap(nil); f != nil {
		(*f)()
	}
	return c.Conn.Read(buffer)
}

// Write leaves it to Read to report that the server has closed the connection.
//
// A server may refuse an upload with 401 or 413, and close the connection with the body unread. The answer has then
// arrived, but http.Transport would return the error of the next write if that came first.
func (c *serverConn) Write(data []byte) (int, error) {
	n, err := c.Conn.Write(data)
	if errors.Is(err, net.ErrClosed) { // by the transport
		return n, err
	}
	return len(data), nil
}

// largeWrite is how much of a request's body is written at once.
const largeWrite = 128 << 10

// ReadFrom is how http.Transport writes a body. Without it, a write has 32 KiB.
func (c *serverConn) ReadFrom(body io.Reader) (int64, error) {
	buffer := wire.Buffers.Get(largeWrite)
	defer wire.Buffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{c}, body, *buffer)
}

// exchange follows one request through the transport.
type exchange struct {
	// conn is the last connection that the request has had. While it is nil, no server can have got the request.
	conn atomic.Pointer[serverConn]
}

// trace returns the context for the request.
func (e *exchange) trace(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GotConn: func(info httptrace.GotConnInfo) {
			if secured, isTLS := info.Conn.(*tls.Conn); isTLS {
				info.Conn = secured.NetConn()
			}
			e.conn.Store(info.Conn.(*serverConn))
		},
		PutIdleConn: func(error) { e.conn.Load().beforeRead.Store(nil) }, // further reads are for the next request
	})
}

// beforeWait has f called if the response's body needs bytes that have not been read from the socket yet. Call it
// before the first read of a body.
func (e *exchange) beforeWait(f func()) { e.conn.Load().beforeRead.Store(&f) }
