package admission

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
)

// perAddress limits the open connections of each remote address.
type perAddress struct {
	net.Listener
	most int
	log  *slog.Logger

	mu   sync.Mutex
	open map[netip.Addr]int
}

// LimitAddresses returns a listener that closes and logs the connections of an address
// beyond most. If most is 0, it returns l.
func LimitAddresses(l net.Listener, most int, log *slog.Logger) net.Listener {
	if most <= 0 {
		return l
	}
	return &perAddress{Listener: l, most: most, log: log, open: map[netip.Addr]int{}}
}

// Accept returns the next connection that is within the limit, and closes the others.
func (l *perAddress) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		a, err := netip.ParseAddrPort(conn.RemoteAddr().String())
		if err != nil {
			return conn, nil // not an IP connection
		}
		address := a.Addr().Unmap()
		l.mu.Lock()
		full := l.open[address] >= l.most
		if !full {
			l.open[address]++
		}
		l.mu.Unlock()
		if !full {
			return &countedConn{Conn: conn, done: func() { l.closed(address) }}, nil
		}
		_ = conn.Close() // no data was sent on it
		l.log.Warn("connection refused: its address has too many", "remote", address.String(), "limit", l.most)
	}
}

func (l *perAddress) closed(address netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[address]--; l.open[address] == 0 {
		delete(l.open, address)
	}
}

type countedConn struct {
	net.Conn
	once sync.Once
	done func()
}

func (c *countedConn) Close() error {
	c.once.Do(c.done)
	return c.Conn.Close()
}

// Uncounted returns the connection that c wraps, from which the caller may read directly.
func (c *countedConn) Uncounted() net.Conn { return c.Conn }

// CloseWrite closes the sending side, if the connection has one of its own.
func (c *countedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
