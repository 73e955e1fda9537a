package listen

import (
	"net"
	"syscall"
)

// LimitUnsent makes writes to the TCP connections of l wait while the kernel holds so many bytes that it has not sent
// yet. Without a limit, the kernel takes up to 4 MiB at once, which hides a slow link for half a minute. Bytes that are
// on their way don't count, so a fast link stays full. It has an effect only on Linux and macOS.
func LimitUnsent(l net.Listener, bytes int) net.Listener { return unsentListener{l, bytes} }

type unsentListener struct {
	net.Listener
	bytes int
}

// Accept returns the next connection, without wrapping it.
func (l unsentListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	SetUnsentLimit(c, l.bytes)
	return c, nil
}

// SetUnsentLimit is LimitUnsent for one connection, which may be wrapped. With 0 bytes, the system's default applies.
func SetUnsentLimit(c net.Conn, bytes int) {
	control(c, func(fd uintptr) { limitUnsent(fd, bytes) })
}

// control calls f with the descriptor of a connection, unless that has none or is closed.
func control(c net.Conn, f func(fd uintptr)) {
	socket, isSocket := Socket(c).(syscall.Conn)
	if !isSocket {
		return
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		_ = raw.Control(f) // fails if the connection is closed
	}
}

// Socket returns the connection below TLS and the counting of connections.
func Socket(c net.Conn) net.Conn {
	switch wrapper := c.(type) {
	case interface{ NetConn() net.Conn }:
		return Socket(wrapper.NetConn())
	case interface{ Uncounted() net.Conn }:
		return Socket(wrapper.Uncounted())
	}
	return c
}
