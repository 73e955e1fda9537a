package sim

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"reparto/internal/store/faultfs"
)

type faultKind string

const (
	killBalancer    faultKind = "kill a balancer"
	killAll         faultKind = "kill all balancers"
	restartBalancer faultKind = "restart a balancer"
	deployBalancer  faultKind = "replace a balancer" // see deploys_test.go
	// isolateBalancer stands for a freeze too. The balancer's timers go on, as those of a goroutine must.
	isolateBalancer faultKind = "isolate a balancer"
	stallBalancer   faultKind = "stall a balancer's network"
	breakBalancer   faultKind = "break a balancer's connections"
	cutStore        faultKind = "cut a balancer from the store"
	stopStore       faultKind = "stop the store"
	slowStore       faultKind = "slow the store"
	failWrites      faultKind = "fail writes"
	loseAnswers     faultKind = "lose the answers to writes"
	failReads       faultKind = "fail the reads of cold tasks and notes"
	failMail        faultKind = "lose and repeat mail"
	storeGoesBack   faultKind = "the store goes back" // see setbacks_test.go
	stopBroker      faultKind = "stop the broker"
	killWorker      faultKind = "kill a worker"
	restartWorker   faultKind = "restart a worker"
	freezeWorker    faultKind = "freeze a worker"
	stallWorker     faultKind = "stall a worker's network"
	breakWorker     faultKind = "break a worker's connections"

	// down lasts from the moment at which a process begins to end until it runs again.
	down faultKind = "down"
)

var allFaults = []faultKind{
	killBalancer, killAll, restartBalancer, isolateBalancer, stallBalancer, breakBalancer,
	cutStore, stopStore, slowStore, failWrites, loseAnswers, failMail, stopBroker,
	killWorker, restartWorker, freezeWorker, stallWorker, breakWorker, failReads,
}

// A fault is an entry of the history. Its target is the name of a process, or empty for all balancers.
type fault struct {
	span
	kind   faultKind
	target string
	killed moment // of a process that is down; 0 if it has exited
}

func (f *fault) hitsWorker() bool { return strings.HasPrefix(f.target, "w") }

func (f *fault) hitsStore() bool {
	return slices.Contains([]faultKind{cutStore, stopStore, slowStore, failWrites, loseAnswers, failMail, failReads, storeGoesBack}, f.kind)
}

// longestDowntime is the longest that a fault lasts.
const longestDowntime = 45 * time.Second

// injectFaults returns when ctx has ended and all faults are over.
func (w *world) injectFaults(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, w.plan.FaultTime)
	defer stop()
	d := diceOf(w.plan.Seed, "faults")
	var lasting sync.WaitGroup
	defer lasting.Wait()
	defer w.aims.clear()
	for len(w.plan.Faults) > 0 && sleep(ctx, d.between(0, w.plan.FaultsApart)) {
		kind, anyBalancer, anyWorker := pick(d, w.plan.Faults...), pick(d, w.balancers...), pick(d, w.workers...)
		length := d.between(0, min(pick(d, time.Second, 10*time.Second, longestDowntime), w.plan.LongestFault))
		begin := func(b *balancer, worker *process) {
			w.history.count("fault: " + string(kind))
			target, start := w.faultOf(kind, cmp.Or(b, anyBalancer), cmp.Or(worker, anyWorker), length)
			if start == nil {
				return
			}
			f, mend := w.history.begin(kind, target), start()
			lasting.Go(func() {
				sleep(w.ctx, length)
				mend()
				w.history.heal(f)
			})
		}
		if at := pick(d, w.plan.points()...); d.chance(w.plan.AimedShare) {
			w.aims.await(at, func(b *balancer, worker *process) {
				w.history.count("aimed: " + string(at))
				begin(b, worker)
			})
		} else {
			begin(nil, nil)
		}
	}
}

// faultOf returns the target of a fault and the function that starts it. It returns nil if the fault
// does not apply, and after it has ended a process: the supervisor then records the fault.
func (w *world) faultOf(kind faultKind, b *balancer, worker *process, length time.Duration) (target string, start func() (mend func())) {
	bl, wl := b.life.Load(), worker.life.Load()
	once := func(f func()) func() func() { return func() func() { f(); return func() {} } }
	switch kind {
	case killBalancer, restartBalancer:
		w.end(&b.process, kind == killBalancer, length)
	case killWorker, restartWorker:
		w.end(worker, kind == killWorker, length)
	case killAll:
		for _, b := range w.balancers {
			w.end(&b.process, true, length)
		}
	case isolateBalancer:
		return b.name, func() func() {
			connect, thaw := bl.host.Shut(), bl.frozen.Shut()
			return func() { connect(); thaw() }
		}
	case stallBalancer:
		return b.name, bl.host.Shut
	case breakBalancer:
		return b.name, once(bl.host.Break)
	case freezeWorker:
		return worker.name, wl.frozen.Shut
	case stallWorker:
		return worker.name, wl.host.Shut
	case breakWorker:
		return worker.name, once(wl.host.Break)
	case stopBroker:
		if w.plan.Link {
			return "", w.broker.Fail
		}
	default:
		return w.storeFaultOf(kind, b)
	}
	return "", nil
}

func (w *world) storeFaultOf(kind faultKind, b *balancer) (target string, start func() (mend func())) {
	if !w.plan.sharesStore() && kind != slowStore {
		effect, applies := map[faultKind]faultfs.Kind{failWrites: faultfs.Fails, loseAnswers: faultfs.FailsAfter}[kind]
		if disk := b.faulty.Load(); applies {
			return b.name, func() func() { disk.Break(faultfs.Fault{Op: faultfs.Sync, Kind: effect}); return disk.Mend }
		}
		return "", nil
	}
	target, hit := b.name, []*balancer{b}
	if kind == stopStore {
		target, hit = "", w.balancers
	}
	add := func(n int32) {
		for _, b := range hit {
			f := &b.store
			map[faultKind]*atomic.Int32{
				cutStore: &f.cut, stopStore: &f.cut, slowStore: &f.slow, failWrites: &f.failWrites, loseAnswers: &f.loseAnswers, failMail: &f.failMail,
				failReads: &f.failReads,
			}[kind].Add(n)
		}
	}
	return target, func() func() { add(1); return func() { add(-1) } }
}

// end kills a process, or sends it SIGTERM. It starts again after the pause.
func (w *world) end(p *process, kill bool, pause time.Duration) {
	l := p.life.Load()
	f, _ := l.ending(w.history, p.name, pause)
	if kill {
		w.history.locked(func() { f.killed = cmp.Or(f.killed, w.history.now()) })
		l.kill()
		w.killWorkersInside(p, pause)
	}
	l.stop()
}
