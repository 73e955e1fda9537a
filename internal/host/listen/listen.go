// Package listen opens the ports of the commands: TCP ports and Unix sockets.
//
//	l, err := listen.Open("unix:/run/reparto.sock")
package listen

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"reparto/internal/host/errno"
)

// SocketMode is the mode of a socket's file: the owner and the group may connect.
const SocketMode = fs.FileMode(0o660)

// socketCheck limits the check whether a program listens at an existing socket.
const socketCheck = 5 * time.Second

// Check returns an error unless address is HOST:PORT, where the host may be empty and the
// port 0, or unix:PATH. It opens nothing and looks up no host.
func Check(address string) error {
	if path, ok := socketPath(address); ok {
		if path == "" || path[0] == '@' {
			return fmt.Errorf("%q has no path; give one such as unix:/run/reparto.sock", address)
		}
		return nil
	}
	host, port, err := net.SplitHostPort(address)
	if err == nil {
		_, err = net.LookupPort("tcp", port)
	}
	if err != nil || port == "" || strings.ContainsAny(host, " /") {
		return fmt.Errorf("%q is neither HOST:PORT nor unix:PATH; give one such as localhost:9090 or unix:/run/reparto.sock", address)
	}
	return nil
}

// Literal returns the address if it is complete without a lookup of its host's name;
// otherwise nil. An empty host is all addresses of the machine.
func Literal(address string) net.Addr {
	if path, ok := socketPath(address); ok {
		return &net.UnixAddr{Name: path, Net: "unix"}
	}
	host, _, err := net.SplitHostPort(address)
	ip := net.ParseIP(host)
	if host == "" {
		ip = net.IPv6unspecified
	}
	if err != nil || ip == nil {
		return nil
	}
	return &net.TCPAddr{IP: ip}
}

// Open listens at an address that Check accepts. The caller must close the listener; that
// removes the file of a socket.
//
// A socket's file gets SocketMode. Open replaces a file that a program left behind when it
// was killed. If a program still listens there, or the file is no socket, the error says so
// and wraps syscall.EADDRINUSE. Open does not guard against another Open of the same path
// at the same moment.
func Open(address string) (net.Listener, error) {
	if err := Check(address); err != nil {
		return nil, err
	}
	l, err := bind(address)
	if err != nil {
		return nil, &openError{address: address, err: err}
	}
	return l, nil
}

// bind is Open for an address that has been checked.
func bind(address string) (net.Listener, error) {
	path, ok := socketPath(address)
	if !ok {
		return net.Listen("tcp", address)
	}
	l, err := net.Listen("unix", path)
	if errno.Is(err, syscall.EADDRINUSE) {
		if why := removeStale(path); why != nil {
			return nil, fmt.Errorf("%w: %w", err, why)
		}
		l, err = net.Listen("unix", path)
	}
	if errors.Is(err, syscall.EINVAL) {
		return nil, fmt.Errorf("%w: the path has %d bytes, which may be too long for a socket: give a shorter one", err, len(path))
	}
	if err != nil {
		return nil, err
	}
	if err := os.Chmod(path, SocketMode); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

// socketPath returns the path in unix:PATH or unix:///PATH, the forms that gRPC clients
// accept. ok is false for any other address.
func socketPath(address string) (path string, ok bool) {
	path, ok = strings.CutPrefix(address, "unix:")
	if absolute, found := strings.CutPrefix(path, "//"); found {
		path = absolute
	}
	return path, ok
}

// removeStale removes a socket's file if no program listens there.
func removeStale(path string) error {
	info, err := os.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // its program has just stopped
	}
	if err != nil {
		return err
	}
	if info.Mode().Type() != fs.ModeSocket {
		return errors.New("the file is no socket")
	}
	conn, err := net.DialTimeout("unix", path, socketCheck)
	switch {
	case err == nil:
		_ = conn.Close() // no data was sent on it
		return errors.New("another program listens there")
	case errno.Is(err, syscall.ECONNREFUSED):
		return os.Remove(path)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return fmt.Errorf("another program may listen there: %w", err)
}
