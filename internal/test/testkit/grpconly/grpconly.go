// Package grpconly runs a balancer that has only its gRPC port, inside a test's process.
package grpconly

import (
	"errors"
	"net"
	"sync"
	"testing"

	"google.golang.org/grpc"

	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/engine/dispatch"
	"reparto/internal/test/testkit/memnet"
)

// Options configures the parts of a balancer.
type Options struct {
	Dispatch dispatch.Options
	API      api.Options
	Port     grpcport.Options
}

// Balancer is a running balancer.
type Balancer struct {
	Dispatcher *dispatch.Dispatcher
	Port       *grpcport.Server
	Address    string
	// Stop ends the balancer at once, without draining. It may be called twice.
	Stop func()
}

// Start runs a balancer at an address until the test ends. Port 0 selects a free port.
func Start(t testing.TB, address string, o dispatch.Options) Balancer {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return Serve(t, l, Options{Dispatch: o})
}

// InMemory runs a balancer that can be reached only with the returned option. It works in simulated
// time too.
func InMemory(t testing.TB, o Options) (Balancer, grpc.DialOption) {
	t.Helper()
	host := memnet.New().Host()
	return Serve(t, host.Listen("127.0.0.1:9090"), o), grpc.WithContextDialer(host.Dial)
}

// Serve runs a balancer on a listener until the test ends.
func Serve(t testing.TB, l net.Listener, o Options) Balancer {
	t.Helper()
	d, err := dispatch.Open(o.Dispatch)
	if err != nil {
		t.Fatal(errors.Join(err, l.Close()))
	}
	s := grpcport.NewServer(api.New(d, o.API), o.Port)
	var serving sync.WaitGroup
	serving.Go(func() { _ = s.Serve(l) }) // it ends with Close
	stop := sync.OnceFunc(func() {
		s.Close()
		d.Close()
		serving.Wait()
	})
	t.Cleanup(stop)
	return Balancer{Dispatcher: d, Port: s, Address: l.Addr().String(), Stop: stop}
}
