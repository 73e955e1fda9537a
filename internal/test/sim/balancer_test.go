package sim

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/internal/server"
	"reparto/internal/store/faultfs"
)

type balancer struct {
	process
	w       *world
	address string
	skew    time.Duration
	store   storeFaults
	disk    atomic.Pointer[vfs.MemFS] // of a lone balancer
	faulty  atomic.Pointer[faultfs.Disk]
	server  atomic.Pointer[server.Server] // nil unless it serves
}

func balancerName(number int) string { return fmt.Sprintf("b%d", number) }

func (w *world) newBalancer(number int) *balancer {
	b := &balancer{w: w, address: fmt.Sprintf("127.0.0.%d:9090", 10+number)}
	b.name, b.run = balancerName(number), b.serve
	b.skew = diceOf(w.plan.Seed, b.name).between(-w.plan.Skew, w.plan.Skew)
	b.store.dice = diceOf(w.plan.Seed, b.name+" store")
	b.disk.Store(vfs.NewCrashableMem())
	return b
}

// serve is the balancer's main function.
func (b *balancer) serve(l *life) {
	w := b.w
	o := w.plan.options()
	o.Listener, o.Cluster.Node, o.Auth = l.host.Listen(b.address), b.name, w.authFile
	o.Log = slog.New(logHandler{history: w.history, name: b.name, life: l})
	o.Dispatch.WallClock = func() time.Time { return time.Now().Add(b.skew) }
	if !l.atDeath(b.connectStore(l, &o)) {
		return
	}
	if w.plan.Link {
		o.Link.Transport = w.broker.Connect(&l.frozen, l.isDead)
	}
	s, err := server.ListenContext(l.ctx, o)
	if err != nil {
		o.Log.Error("the balancer did not start", "error", err)
		if o.Cluster.Store != nil {
			_ = o.Cluster.Store.Close(time.Second)
		}
		sleep(l.ctx, time.Second/2) // else an outage of the store costs thousands of starts
		return
	}
	b.server.Store(s)
	defer b.server.CompareAndSwap(s, nil)
	l.ready()
	_ = s.Run(l.ctx) // the log has the reason
	w.checkStopped(b, s.Memory())
}

// connectStore sets the store of o, and returns what the balancer's death does to it.
func (b *balancer) connectStore(l *life, o *server.Options) (crash func()) {
	if b.w.plan.Balancers > 1 {
		s := &sharedStore{Store: b.w.store.Share(), life: l, faults: &b.store, latency: b.w.plan.StoreLatency}
		report := func(format string, args ...any) { b.w.findings.report(callsAreBounded, nil, format, args...) }
		s.Rename(b.name)
		o.Cluster.Store = boundedStore{s, report}
		return func() { b.server.Store(nil); s.disconnect() }
	}
	disk := b.disk.Load()
	faulty := faultfs.New(disk)
	b.faulty.Store(faulty)
	o.Store, o.Disk.FS, o.Disk.Memory, o.Disk.MinFree = "file:data", faulty.FS(), 1<<20, 1<<20
	return func() { b.server.Store(nil); b.disk.Store(disk.CrashClone(vfs.CrashCloneCfg{})) }
}
