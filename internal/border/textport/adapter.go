package textport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"reparto/internal/border/textport/traffic"
)

// Adapter serves the text protocol. Listen creates it. The caller must then either run
// Serve until it returns, or call Close.
type Adapter struct {
	o        Options
	run      string
	clients  *port // nil if off
	workers  *port // nil if off
	n        counters
	peers    *peerTable
	recorder *traffic.Recorder // nil if off

	conns atomic.Uint64 // number of connections so far; gives each its number
	// connected has the number of each text client that can still receive results.
	connected sync.Map
	served    atomic.Bool
}

// Listen binds the ports in o, but accepts no connections before Serve. The error names
// the invalid option or address.
func Listen(o Options) (*Adapter, error) {
	o, err := o.validate()
	if err != nil {
		return nil, fmt.Errorf("text protocol: %w", err)
	}
	a := &Adapter{o: o, run: runName(), peers: newPeerTable(o.MaxPeers)}
	if a.clients, err = openPort(o, o.ClientAddress, "clients"); err != nil {
		return nil, err
	}
	if a.workers, err = openPort(o, o.WorkerAddress, "workers"); err != nil {
		return nil, errors.Join(err, a.Close())
	}
	if o.Record != "" {
		if a.recorder, err = traffic.Open(traffic.Options{Path: o.Record, Sample: o.RecordSample, MaxBytes: int64(o.RecordMax), Log: o.Log}); err != nil {
			return nil, errors.Join(fmt.Errorf("--legacy-record: %w", err), a.Close())
		}
	}
	return a, nil
}

// WrapListeners replaces the listener of each port with what wrap returns for it. Call it
// before Serve.
func (a *Adapter) WrapListeners(wrap func(net.Listener) net.Listener) {
	for _, p := range []*port{a.clients, a.workers} {
		if p != nil {
			p.l = wrap(p.l)
		}
	}
}

// ClientAddr returns the address for text clients, or nil if that port is off.
func (a *Adapter) ClientAddr() net.Addr { return a.clients.addr() }

// WorkerAddr returns the address for text workers, or nil if that port is off.
func (a *Adapter) WorkerAddr() net.Addr { return a.workers.addr() }

// Counters returns the current counts. It may be called at any time.
func (a *Adapter) Counters() Counters { return a.n.snapshot() }

// Close stops listening. It is only needed for an adapter that is never served, because
// Serve closes the ports itself.
func (a *Adapter) Close() error {
	if a.served.Swap(true) {
		return a.closePorts()
	}
	return errors.Join(a.closePorts(), a.recorder.Close())
}

func (a *Adapter) closePorts() error { return errors.Join(a.clients.close(), a.workers.close()) }

// Serve serves both ports over conn, which the caller must close itself. It blocks
// until ctx ends and the adapter has drained. It may be called only once; a second call
// returns an error, any other call nil.
//
// When ctx ends, Serve accepts no more connections and reads no more tasks. For at most
// DrainTimeout, clients receive the results of their submitted tasks, and workers
// finish theirs. After that, each remaining task is answered with an ERROR. The
// remaining workers are disconnected, so that the balancer assigns their tasks to other
// workers. When Serve returns, all its goroutines have ended.
//
// Serve continues while the balancer can't be reached. Workers register again when it
// is back, and tasks are submitted as package client does it.
func (a *Adapter) Serve(ctx context.Context, conn grpc.ClientConnInterface) error {
	b := a.overGRPC(conn)
	defer b.close()
	return a.ServeFor(ctx, b)
}

// ServeFor is like Serve, but for any implementation of Balancer.
func (a *Adapter) ServeFor(ctx context.Context, balancer Balancer) error {
	if a.served.Swap(true) {
		return errors.New("text protocol: Serve was called twice")
	}
	balancer = newTraced(balancer, a.o.TracerProvider)
	// Draining continues after ctx has ended, until hard ends.
	hard, cut := context.WithCancel(context.WithoutCancel(ctx))
	defer cut()
	defer a.reportPeers(ctx, balancer)()

	var wg sync.WaitGroup
	a.clients.serve(ctx, &wg, &a.n.openClients, &a.n.refused, func(peer net.Conn) {
		a.n.clientConnections.Add(1)
		a.serveClient(hard, peer, balancer)
	})
	a.workers.serve(ctx, &wg, &a.n.openWorkers, &a.n.refused, func(peer net.Conn) {
		a.n.workerConnections.Add(1)
		a.serveWorker(ctx, hard, peer, balancer)
	})

	<-ctx.Done()
	a.o.Log.Debug("stopping", "within", max(a.o.DrainTimeout, 0))
	_ = a.closePorts() // if closing a listener fails, it does not accept either
	a.clients.drain()
	a.workers.drain()
	timer := time.AfterFunc(max(a.o.DrainTimeout, 0), cut)
	defer timer.Stop()
	wg.Wait()
	if err := a.recorder.Close(); err != nil {
		a.o.Log.Warn("the recording may lack its end", "error", err)
	}
	return nil
}

// connNumber returns a new connection number, for ids and logs.
func (a *Adapter) connNumber() uint64 { return a.conns.Add(1) }
