// Package grpconly runs a balancer that has only its gRPC port, inside a test's process.
package grpconly

import (
	"net"
	"sync"
	"testing"

	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/engine/dispatch"
)

// Balancer is a running balancer.
type Balancer struct {
	Dispatcher *dispatch.Dispatcher
	Address    string
	// Stop ends the balancer at once, without draining. It may be called twice.
	Stop func()
}

// Start runs a balancer at an address until the test ends. Port 0 selects a free port.
func Start(t testing.TB, address string, o dispatch.Options) Balancer {
	t.Helper()
	d, err := dispatch.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", address)
	if err != nil {
		d.Close()
		t.Fatal(err)
	}
	s := grpcport.NewServer(api.New(d, api.Options{}), grpcport.Options{})
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) }) // it ends with Close
	stop := sync.OnceFunc(func() {
		s.Close()
		d.Close()
		serving.Wait()
	})
	t.Cleanup(stop)
	return Balancer{Dispatcher: d, Address: l.Addr().String(), Stop: stop}
}
