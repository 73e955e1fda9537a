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
	socket, isSocket := c.(syscall.Conn)
	if !isSocket {
		return c, nil
	}
	raw, err := socket.SyscallConn()
	if err == nil {
		_ = raw.Control(func(fd uintptr) { limitUnsent(fd, l.bytes) }) // the connection also works without the limit
	}
	return c, nil
}
