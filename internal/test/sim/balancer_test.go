package sim

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"reparto/client"
	"reparto/internal/core/task"
	"reparto/internal/server"
	"reparto/internal/store/faultfs"
	"reparto/internal/store/file"
)

type balancer struct {
	process
	w       *world
	address string
	skew    time.Duration
	store   storeFaults
	peeker  *client.Client            // nil unless the plan has peeks
	disk    atomic.Pointer[vfs.MemFS] // of a lone balancer
	faulty  atomic.Pointer[faultfs.Disk]
	file    atomic.Pointer[file.Store]
	server  atomic.Pointer[server.Server] // nil unless it serves
}

func balancerName(number int) string { return fmt.Sprintf("b%d", number) }

func (w *world) newBalancer(number int) *balancer {
	b := &balancer{w: w, address: fmt.Sprintf("127.0.0.%d:9090", 10+number)}
	b.name, b.run = balancerName(number), b.serve
	b.skew = w.plan.skewOf(b.name)
	b.store.dice = diceOf(w.plan.Seed, b.name+" store")
	b.disk.Store(vfs.NewCrashableMem())
	return b
}

// serve is the balancer's main function.
func (b *balancer) serve(l *life) {
	w := b.w
	o := w.plan.options()
	o.Listener, o.Cluster.Node, o.Auth = l.host.Listen(b.address), b.name, w.authFile
	o.Log = slog.New(logHandler{history: w.history, life: l})
	o.Dispatch.WallClock = func() time.Time { return time.Now().Add(b.skew) }
	if w.plan.Link {
		o.Link.Transport = w.broker.Connect(&l.frozen, l.isDead)
	}
	o.Reopen = func(o *server.Options) error { return b.reopen(l, o) }
	defer w.history.locked(func() { w.history.endReopening(l) })
	connect := b.shareStore
	if !w.plan.sharesStore() {
		connect = b.openDisk
	}
	closeStore, err := connect(l, &o)
	defer closeStore()
	var s *server.Server
	if err == nil {
		s, err = server.ListenContext(l.ctx, o)
	}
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

// reopen gives o new connections after the store has gone back.
func (b *balancer) reopen(l *life, o *server.Options) error {
	if l.isDead() {
		return errKilled
	}
	if _, err := b.shareStore(l, o); err != nil {
		return err
	}
	o.Cluster.Store.(observedSharedStore).TakeBack()
	o.Listener = l.host.Listen(b.address)
	if b.w.plan.Link {
		o.Link.Transport = b.w.broker.Connect(&l.frozen, l.isDead)
	}
	return nil
}

// shareStore gives o a connection to the shared store. The server closes it.
func (b *balancer) shareStore(l *life, o *server.Options) (closeStore func(), _ error) {
	s := &sharedStore{Store: b.w.store.Share(), life: l, faults: &b.store, latency: b.w.plan.StoreLatency}
	s.lanes = &laneWriter{b: b, dice: diceOf(b.w.plan.Seed, "lanes of "+l.name)}
	report := func(format string, args ...any) { b.w.findings.report(callsAreBounded, nil, format, args...) }
	s.Rename(b.name)
	s.TakeReserved()
	o.Cluster.Store = observedSharedStore{boundedStore{s, report}, b}
	if !l.atDeath(func() { b.server.Store(nil); s.disconnect() }) {
		s.disconnect()
		return func() {}, errKilled
	}
	return func() {}, nil
}

type observedSharedStore struct {
	boundedStore
	b *balancer
}

func (s observedSharedStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	s.b.w.findings.judges(boundedCalls, false)
	return s.b.observeWrite(ctx, s.life, changes, s.boundedStore.Write)
}

func (s observedSharedStore) MergeJournals(ctx context.Context, m task.Merge) (int, error) {
	moved, err := s.boundedStore.MergeJournals(ctx, m)
	if moved > 0 {
		s.b.w.history.count("a merge has moved tasks")
	}
	return moved, err
}

// ReadCold records the reads for the backlog that fail. Those of single tasks are for a call, which gets the error.
func (s observedSharedStore) ReadCold(ctx context.Context, q *task.ColdQuery) (*task.ColdPages, error) {
	pages, err := s.boundedStore.ReadCold(ctx, q)
	if h := s.b.w.history; len(q.Shelves) > 0 || err == nil {
		h.locked(func() { s.life.backlogReads = append(s.life.backlogReads, backlogRead{h.now(), err != nil}) })
	}
	return pages, err
}

// openDisk gives o the file store of a lone balancer. Its death loses what was not synced.
func (b *balancer) openDisk(l *life, o *server.Options) (closeStore func(), _ error) {
	disk := b.disk.Load()
	faulty := faultfs.New(disk)
	b.faulty.Store(faulty)
	if !l.atDeath(func() { b.server.Store(nil); b.disk.Store(disk.CrashClone(vfs.CrashCloneCfg{})) }) {
		return func() {}, errKilled
	}
	f, err := file.Open(l.ctx, "data", file.Options{FS: faulty.FS(), Memory: 1 << 20, MinFree: 1 << 20, AwaitRoom: true, Log: o.Log})
	if err != nil {
		return func() {}, err
	}
	b.file.Store(f)
	o.Store = "file:data"
	d := &o.Dispatch
	d.Store, d.Cold, d.Contents, d.StoreFull = observedFileStore{f, b, l}, f, f, f.Full
	d.Survives = func() bool { return true }
	return func() { _ = f.Close() }, nil // the next start shows what a failure has cost
}

type observedFileStore struct {
	*file.Store
	b    *balancer
	life *life
}

func (s observedFileStore) Write(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
	return s.b.observeWrite(ctx, s.life, changes, func(ctx context.Context, changes []task.Change) ([]task.Verdict, error) {
		time.Sleep(s.b.w.plan.StoreLatency + s.b.store.delay()) // simulated: a disk takes time to sync
		return s.Store.Write(ctx, changes)
	})
}
