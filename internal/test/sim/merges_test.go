package sim

import (
	"context"
	"sync"
	"time"
)

// This file makes the seeds merge node journals. Each new life of a balancer creates a journal, so restarts in quick
// succession leave several to a balancer that stops. scenes_merges_test.go has the races, with stricter checks.

// addMerges adds the tasks that stay in their journals, and the calls that must find them after a merge.
func (p *plan) addMerges(d dice) {
	p.several(d)
	p.Features = append(p.Features, reminders, delays)
	p.Features = append(p.Features, some(d, []feature{signals, runs, newTimes, questions, graphs, callbacks})...)
	p.Functions, p.Actions = append(p.Functions, plain), append(p.Actions, cancelOne, cancelOne)
	p.DrainTimeout = min(p.DrainTimeout, 5*time.Second)
}

// restartInTurn restarts one balancer after the other, in the first half of the load. Some are killed just before or
// after the write of their merge. With setbacks, a failover also loses one merge.
func (w *world) restartInTurn(ctx context.Context) {
	ctx, stop := context.WithTimeout(ctx, loadTime/2)
	defer stop()
	d := diceOf(w.plan.Seed, "restarts in turn")
	standbys := make(chan standby, 1)
	copyOnce := sync.OnceFunc(func() { standbys <- w.copyStore() })
	for turn := 0; sleep(ctx, d.between(time.Second, 6*time.Second)); turn++ {
		b := w.balancers[turn%len(w.balancers)]
		killBefore, killAfter := d.chance(15), d.chance(25)
		around := func(write func()) {
			if w.plan.has(setbacks) {
				copyOnce()
			}
			w.killInMerge(b, killBefore)
			write()
			w.killInMerge(b, killAfter)
		}
		b.store.aroundMerge.Store(&around)
		old := b.life.Load()
		w.end(&b.process, false, 0)
		select {
		case <-old.exited:
		case <-ctx.Done():
		}
		b.store.aroundMerge.Store(nil)
		select {
		case s := <-standbys:
			sleep(w.ctx, d.between(0, pick(d, 100*time.Millisecond, 5*time.Second)))
			w.history.count("a failover loses a merge")
			w.failOver(s, pick(d, 0, time.Second))
		default:
		}
	}
}

func (w *world) killInMerge(b *balancer, kill bool) {
	if kill {
		w.history.count("a balancer is killed in a merge")
		w.end(&b.process, true, 0)
	}
}
