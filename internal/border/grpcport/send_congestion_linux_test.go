package grpcport

import (
	"net"
	"testing"

	"golang.org/x/sys/unix"

	"reparto/internal/api"
	"reparto/internal/engine/dispatch"
)

// reportingListener passes on each connection that it accepts.
type reportingListener struct {
	net.Listener
	accepted chan *net.TCPConn
}

func (l reportingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil {
		l.accepted <- c.(*net.TCPConn)
	}
	return c, err
}

func TestServe_TCPConnection_KernelHoldsFewUnsentBytes(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h := serve(t, dispatch.Options{}, api.Options{})
	reporting, served := reportingListener{l, make(chan *net.TCPConn, 1)}, make(chan struct{})
	go func() {
		defer close(served)
		_ = h.s.Serve(reporting) // it fails when the test closes the listener
	}()
	defer func() {
		_ = l.Close() // it only ends Serve
		<-served
	}()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()                   // nothing was written
	if _, err := c.Read(make([]byte, 1)); err != nil { // the server's settings follow Accept
		t.Fatal(err)
	}

	raw, err := (<-reporting.accepted).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	limit := 0
	controlErr := raw.Control(func(fd uintptr) { limit, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT) })
	if controlErr != nil || err != nil || limit != 256<<10 {
		t.Errorf("the limit is %d, want the manual's 256 KiB; %v, %v", limit, controlErr, err)
	}
}
