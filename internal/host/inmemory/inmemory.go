// Package inmemory is a port that only its own process can reach. It also works inside testing/synctest.
//
//	var port inmemory.Port
//	go server.Serve(port.Listen())
//	conn, err := grpc.NewClient(target, grpc.WithContextDialer(port.Dial))
package inmemory

import (
	"context"
	"errors"
	"net"
	"sync/atomic"

	"google.golang.org/grpc/test/bufconn"
)

// bufferBytes is how much a connection takes in each direction before a write blocks.
const bufferBytes = 256 << 10

// Port connects each Dial to the latest listener, so new connections reach a server that has started again. The zero
// Port is ready to use, and its methods may be called concurrently.
type Port struct {
	latest atomic.Pointer[bufconn.Listener]
}

// Listen returns a new listener. The caller must close it.
func (p *Port) Listen() net.Listener {
	l := bufconn.Listen(bufferBytes)
	p.latest.Store(l)
	return listener{l}
}

// Dial waits until the latest listener accepts the connection, and fails if that listener is closed. It ignores
// the address.
func (p *Port) Dial(ctx context.Context, _ string) (net.Conn, error) {
	l := p.latest.Load()
	if l == nil {
		return nil, errors.New("the port in memory has no listener yet")
	}
	conn, err := l.DialContext(ctx)
	if err != nil {
		return nil, err
	}
	return connection{conn}, nil
}

// Address is what lists of workers and balancers show for a Port.
type Address struct{}

// Network implements net.Addr.
func (Address) Network() string { return "memory" }

func (Address) String() string { return "in-process" }

type listener struct{ net.Listener }

func (listener) Addr() net.Addr { return Address{} }

func (l listener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return connection{conn}, nil
}

type connection struct{ net.Conn }

func (connection) LocalAddr() net.Addr  { return Address{} }
func (connection) RemoteAddr() net.Addr { return Address{} }
