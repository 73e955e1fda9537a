package forwarder

import (
	"bytes"
	"errors"
	"io"
	"net"
	"sync/atomic"

	"reparto/internal/wire"
)

// serverConn is a connection to the server, above TLS if the server has that.
type serverConn struct {
	net.Conn
	// beforeRead is called once, before the next Read. See exchange.beforeWait.
	beforeRead atomic.Pointer[func()]
	// copyTo gets all that is read while it is set.
	copyTo atomic.Pointer[bytes.Buffer]
}

func (c *serverConn) Read(buffer []byte) (int, error) {
	if f := c.beforeRead.Swap(nil); f != nil {
		(*f)()
	}
	n, err := c.Conn.Read(buffer)
	if to := c.copyTo.Load(); to != nil {
		to.Write(buffer[:n])
	}
	return n, err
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

// closeWrite tells the server that no more bytes follow. TCP, TLS and Unix sockets all can.
func (c *serverConn) closeWrite() {
	_ = c.Conn.(interface{ CloseWrite() error }).CloseWrite() // fails if the connection has ended
}

// largeWrite is how much of a request's body is written at once.
const largeWrite = 128 << 10

// ReadFrom is how http.Transport writes a body. Without it, a write has 32 KiB.
func (c *serverConn) ReadFrom(body io.Reader) (int64, error) {
	buffer := wire.Buffers.Get(largeWrite)
	defer wire.Buffers.Put(buffer)
	return io.CopyBuffer(struct{ io.Writer }{c}, body, *buffer)
}
