// Package repartotest runs a balancer inside a test, so that you can test programs that
// submit tasks or run them, without a server:
//
//	func TestGreeting(t *testing.T) {
//		b := repartotest.Start(t)
//		b.Work(worker.Handlers{"greet": greet})
//		got, err := b.Client().Submit(t.Context(), client.Task{Function: "greet", Payload: []byte("Ada")})
//		…
//	}
//
// It is the real balancer, with a store in memory. Everything that it starts ends with
// the test.
package repartotest

import (
	"cmp"
	"context"
	"net"
	"sync"
	"time"

	"reparto/client"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/internal/wire/dial"
	"reparto/internal/wire/optional"
	"reparto/worker"
)

// TB is the part of testing.TB that a Balancer needs.
type TB interface {
	Helper()
	Cleanup(func())
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
}

// Balancer is a running balancer. Its methods may be called concurrently. But all except
// Address can end the test, so call them only from the test's own goroutine.
type Balancer struct {
	t     TB
	ports *ports
}

// Start starts a balancer on a free port of the loopback interface and returns once the
// port accepts connections. If it can't listen, it ends the test. Durable tasks are kept
// in memory until the test ends.
//
// Inside testing/synctest, the balancer follows the test's clock: time.Sleep lets schedules, backoffs and sleeps pass.
// A simulated day takes about two seconds. That clock begins at midnight UTC on 1 January 2000, and stands still while
// a goroutine waits for the network. So use Client and Work, which connect in memory there, and don't call Address.
func Start(t TB) *Balancer {
	t.Helper()
	d, err := dispatch.Open(dispatch.Options{Store: memory.New(), StoreName: "memory:"})
	if err != nil {
		t.Fatalf("start a balancer: %v", err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		d.Close()
		t.Fatalf("start a balancer: %v", err)
	}
	services := api.New(d, api.Options{})
	p := openPorts(t, grpcport.NewServer(services, grpcport.Options{}), listener)
	ctx, stop := context.WithCancel(context.Background())
	var scheduling sync.WaitGroup
	scheduling.Go(func() { services.Scheduler().Run(ctx) })
	t.Cleanup(func() {
		stop()
		scheduling.Wait()
		d.Close()
		p.close()
	})
	return &Balancer{t: t, ports: p}
}

// Address returns the address of the balancer, such as "127.0.0.1:40123", for programs
// that connect by themselves. Don't call it inside testing/synctest, whose clock stands still beside a real port.
func (b *Balancer) Address() string {
	b.ports.serveTCP()
	return b.ports.target()
}

// Client returns a client of the balancer. It is closed when the test ends.
func (b *Balancer) Client(opts ...client.Option) *client.Client {
	b.t.Helper()
	c, err := client.Dial(b.ports.target(), append([]client.Option{client.WithDialOptions(b.ports.dialer...)}, opts...)...)
	if err != nil {
		b.t.Fatalf("dial the balancer: %v", err)
	}
	b.t.Cleanup(func() { _ = c.Close() }) // the test sees the errors of its own calls
	return c
}

// Work starts a worker that runs until the test ends, and returns once the balancer has
// accepted it. If the balancer rejects it, or h or o is invalid, Work ends the test. When
// the test ends, running handlers have DrainTimeout (0: 5 s) to return; if they don't,
// the test fails.
func (b *Balancer) Work(h worker.Handlers, options ...worker.Options) {
	o := optional.Merge(options)
	b.t.Helper()
	conn, err := dial.NewClient(b.ports.target(), append(worker.DialOptions(nil), b.ports.dialer...)...)
	if err != nil {
		b.t.Fatalf("dial the balancer: %v", err)
	}
	o.DrainTimeout = cmp.Or(o.DrainTimeout, 5*time.Second)
	registered, also := make(chan struct{}, 1), o.OnRegistered
	o.OnRegistered = func(r worker.Registration) {
		select {
		case registered <- struct{}{}:
		default:
		}
		if also != nil {
			also(r)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- worker.Run(ctx, conn, h, o) }()
	select {
	case err := <-ended:
		cancel()
		_ = conn.Close()
		b.t.Fatalf("start a worker: %v", err)
	case <-registered:
	}
	b.t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			b.t.Errorf("the worker ended: %v", err)
		}
		_ = conn.Close()
	})
}
