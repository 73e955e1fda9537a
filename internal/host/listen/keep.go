package listen

import (
	"net"
	"os"
)

// Kept is a port that stays open without a listener. New connections wait for the next one, and are
// not refused. All methods accept nil.
type Kept struct {
	socket *os.File
	path   string // of a Unix socket
}

// Keep makes the port of l outlast its Close. It returns nil if that is not possible. The caller must
// call Close or Pass.
func Keep(l net.Listener) *Kept {
	system, ok := l.(interface{ File() (*os.File, error) })
	if !ok {
		return nil
	}
	socket, err := system.File()
	if err != nil {
		return nil
	}
	k := &Kept{socket: socket}
	if unix, ok := l.(*net.UnixListener); ok {
		unix.SetUnlinkOnClose(false)
		k.path = unix.Addr().String()
	}
	return k
}

// Listen returns a new listener of the port, or nil if k is nil. The earlier ones must be closed.
func (k *Kept) Listen() (net.Listener, error) {
	if k == nil {
		return nil, nil
	}
	return net.FileListener(k.socket)
}

// Pass makes the port end with l, which Listen has returned.
func (k *Kept) Pass(l net.Listener) {
	if k == nil {
		return
	}
	if unix, ok := l.(*net.UnixListener); ok {
		unix.SetUnlinkOnClose(true)
	}
	_ = k.socket.Close() // l has its own descriptor
	*k = Kept{}
}

// Close closes the port, unless Pass was called.
func (k *Kept) Close() {
	if k == nil || k.socket == nil {
		return
	}
	_ = k.socket.Close() // nothing was written to it
	if k.path != "" {
		_ = os.Remove(k.path) // Open replaces a file that is left
	}
}
