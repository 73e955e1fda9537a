package worker_test

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/test/bufconn"

	"reparto/client"
	"reparto/internal/api"
	"reparto/internal/border/grpcport"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
	"reparto/worker"
)

// pods are balancers behind one name. A layout such as "-ba" has the node at each address; node c
// has the store of b.
type pods struct {
	t         *testing.T
	listed    atomic.Value // a layout
	listeners sync.Map     // by address
	stores    map[rune]*memory.Store
}

func podAddress(i int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, byte(i + 1)}), 1)
}

func (p *pods) LookupNetIP(context.Context, string, string) (ips []netip.Addr, _ error) {
	for i, node := range p.listed.Load().(string) {
		if node != '-' {
			ips = append(ips, podAddress(i).Addr())
		}
	}
	return ips, nil
}

func (p *pods) dialOptions() []grpc.DialOption {
	return append(worker.DialOptions(nil), grpc.WithNoProxy(), grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) {
		if l, ok := p.listeners.Load(address); ok {
			return l.(*bufconn.Listener).DialContext(ctx)
		}
		return nil, errors.New("refused")
	}))
}

// run starts the balancers of a layout, calls do with a client of each, and kills them a minute later.
func (p *pods) run(layout string, do func(*client.Client)) {
	var all sync.WaitGroup
	defer all.Wait()
	for i, node := range layout {
		if node == '-' {
			continue
		}
		d, err := dispatch.Open(dispatch.Options{Store: p.stores[min(node, 'b')], StoreName: "file:/data"})
		if err != nil {
			p.t.Fatal(err)
		}
		s, l := grpcport.NewServer(api.New(d, api.Options{Node: string(node)}), grpcport.Options{}), bufconn.Listen(1<<16)
		p.listeners.Store(podAddress(i).String(), l)
		conn, err := grpc.NewClient(podAddress(i).String(), p.dialOptions()...)
		if err != nil {
			p.t.Fatal(err)
		}
		all.Go(func() { _ = s.Serve(l) })
		all.Go(func() {
			c := client.New(conn)
			do(c)
			time.Sleep(time.Minute)
			_, _ = c.Close(), conn.Close()
			d.Close()
			s.Close()
		})
	}
}

// busyWorker returns balancers "ab" that were killed while a worker ran task t of each. Its handlers
// take 10 minutes.
func busyWorker(ctx context.Context, t *testing.T, drainTimeout time.Duration) (p *pods, running *atomic.Int32) {
	p, running = &pods{t: t, stores: map[rune]*memory.Store{'a': memory.New(), 'b': memory.New()}}, &atomic.Int32{}
	p.listed.Store("ab")
	h := worker.Handlers{"f": func(ctx context.Context, task worker.Task) ([]byte, error) {
		if task.Attempt > 1 {
			t.Error("the task runs again")
		}
		running.Add(1)
		defer running.Add(-1)
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Minute):
		}
		return nil, ctx.Err()
	}}
	var ended sync.WaitGroup
	t.Cleanup(ended.Wait)
	ended.Go(func() {
		b := worker.Balancers{Target: "balancers.test:1", Resolver: p, DialOptions: p.dialOptions()}
		if err := worker.RunAll(ctx, b, h, worker.Options{DrainTimeout: drainTimeout, Log: slog.New(slog.DiscardHandler)}); err != nil {
			t.Error(err)
		}
	})
	p.run("ab", func(c *client.Client) {
		if _, err := c.Enqueue(ctx, client.DurableTask{ID: "t", Function: "f", TTL: time.Hour}); err != nil {
			t.Error(err)
		}
	})
	return p, running
}

func TestRunAll_BalancersGetNewAddresses_KeepTheirTasks(t *testing.T) {
	for name, c := range map[string]struct {
		listed, layout string
		startTakes     time.Duration
		stops          bool
	}{
		"new addresses":       {listed: "--ba", layout: "--ba"},
		"exchanged":           {listed: "ba", layout: "ba"},
		"shifted":             {listed: "-ab", layout: "-ab"},
		"new name":            {listed: "a-c", layout: "a-c"},
		"old ones are listed": {listed: "abba", layout: "--ba"},
		"slow start":          {listed: "--ba", layout: "--ba", startTakes: 3 * time.Minute},
		"the worker stops":    {listed: "--ba", layout: "--ba", stops: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, stop := context.WithCancel(t.Context())
				defer stop()
				p, _ := busyWorker(ctx, t, time.Hour)
				if c.stops {
					stop()
				}
				p.listed.Store(c.listed)
				time.Sleep(c.startTakes)
				p.run(c.layout, func(c *client.Client) {
					if _, err := c.Wait(t.Context(), "t"); err != nil {
						t.Error(err)
					}
				})
			})
		})
	}
}

func TestRunAll_BalancerStaysAway_ItsHandlersAreStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, running := busyWorker(t.Context(), t, time.Second)
		p.listed.Store("a")
		p.run("a", func(c *client.Client) {
			for _, want := range []int32{2, 1} {
				if time.Sleep(50 * time.Second); running.Load() != want {
					t.Errorf("%d handlers run, want %d", running.Load(), want)
				}
			}
			if _, err := c.Wait(t.Context(), "t"); err != nil {
				t.Error(err)
			}
		})
	})
}
