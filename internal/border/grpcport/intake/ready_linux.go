package intake

import (
	"io"
	"net"
	"os"
	"syscall"

	"google.golang.org/grpc/mem"
)

// readyTCP is a TCP connection that takes a buffer only when there is data to read. gRPC
// itself does this only for unwrapped connections; without readyTCP, each idle connection
// would hold a buffer. Only one goroutine may read.
type readyTCP struct {
	net.Conn
	raw syscall.RawConn
	try func(fd uintptr) bool // created once, so that a read allocates no memory

	size int
	pool mem.BufferPool
	buf  *[]byte
	n    int
	err  error
}

// ready returns c with a ReadOnReady method if possible, and c otherwise.
func ready(c net.Conn) net.Conn {
	t, ok := uncounted(c).(*net.TCPConn)
	if !ok {
		return c
	}
	raw, err := t.SyscallConn()
	if err != nil {
		return c
	}
	r := &readyTCP{Conn: c, raw: raw}
	r.try = r.read
	return r
}

// uncounted returns the connection behind those wrappers that only count it.
func uncounted(c net.Conn) net.Conn {
	if counted, ok := c.(interface{ Uncounted() net.Conn }); ok {
		return uncounted(counted.Uncounted())
	}
	return c
}

// ReadOnReady implements readyReader.
func (c *readyTCP) ReadOnReady(size int, pool mem.BufferPool) (*[]byte, int, error) {
	c.size, c.pool = size, pool
	err := c.raw.Read(c.try)
	buf, n, failed := c.buf, c.n, c.err
	c.buf, c.n, c.err, c.pool = nil, 0, nil, nil
	if failed != nil {
		err = &net.OpError{Op: "read", Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: os.NewSyscallError("read", failed)}
	} else if err == nil && n == 0 {
		err = io.EOF
	}
	if err != nil && buf != nil {
		pool.Put(buf)
		buf = nil
	}
	return buf, n, err
}

// read reads the available data. It returns false if there is none yet.
func (c *readyTCP) read(fd uintptr) bool {
	c.buf = c.pool.Get(c.size)
	for {
		switch c.n, c.err = syscall.Read(int(fd), *c.buf); c.err {
		case syscall.EINTR:
			continue
		case syscall.EAGAIN:
			c.pool.Put(c.buf)
			c.buf, c.n, c.err = nil, 0, nil
			return false
		case nil:
		default:
			c.n = 0
		}
		return true
	}
}
