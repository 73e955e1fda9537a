package repartotest

import (
	"errors"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"

	"reparto/internal/border/grpcport"
	"reparto/internal/host/inmemory"
	"reparto/internal/wire/dial"
)

// ports connects clients and workers to a Balancer. The clock of testing/synctest stands still while a goroutine
// waits for a socket, so there they connect in memory, and the TCP port is served only on demand.
type ports struct {
	t        TB
	server   *grpcport.Server
	tcp      net.Listener
	serveTCP func()            // may be called repeatedly
	dialer   []grpc.DialOption // for connections to target
	serving  sync.WaitGroup
}

// openPorts serves s until close.
func openPorts(t TB, s *grpcport.Server, tcp net.Listener) *ports {
	p := &ports{t: t, server: s, tcp: tcp}
	p.serveTCP = sync.OnceFunc(func() { p.serve(tcp) })
	if !clockIsSimulated() {
		p.serveTCP()
		return p
	}
	var memory inmemory.Port
	p.serve(memory.Listen())
	p.dialer = dial.Own(grpc.WithContextDialer(memory.Dial))
	return p
}

// clockIsSimulated reports whether the caller runs inside testing/synctest, whose times have no monotonic reading.
func clockIsSimulated() bool {
	now := time.Now()
	return now.String() == now.Round(0).String()
}

func (p *ports) target() string { return p.tcp.Addr().String() }

func (p *ports) serve(l net.Listener) {
	p.serving.Go(func() {
		err := p.server.Serve(l)
		if err != nil && !errors.Is(err, grpc.ErrServerStopped) { // a short test may end before Serve begins
			p.t.Errorf("the balancer stopped serving: %v", err)
		}
	})
}

func (p *ports) close() {
	p.server.Close()
	p.serving.Wait()
	_ = p.tcp.Close() // the server has closed it, if it was served
}
