package cluster

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"

	"reparto/internal/wire/feature"
)

// features tracks what other balancers lack. One of them may adopt any task, and would ignore
// the options that it does not know.
type features struct {
	lacking   atomic.Uint64 // a feature.Set: what at least one live balancer lacks
	confirmed atomic.Uint64 // a feature.Set; see ConfirmedFeatures
	beat      chan struct{} // wakes runFeatures
	asked     chan struct{} // closed when runFeatures has asked the balancers of the first beat
}

// Features returns the features that all live balancers have. A balancer counts from its first
// answer, about one beat after its start, until it is silent or has stopped.
func (c *Cluster) Features() feature.Set {
	return c.opt.Features &^ feature.Set(c.features.lacking.Load())
}

// ConfirmedFeatures is like Features, but has none until each live balancer has answered.
func (c *Cluster) ConfirmedFeatures() feature.Set { return feature.Set(c.features.confirmed.Load()) }

// AwaitFeatures waits until Features counts the balancers that FindRunning has found. Call it beside
// Run, before serving. Such a balancer may hang, and the workers of this one must claim their
// tasks in time. So it waits for at most one beat, and at most a tenth of the claim window.
func (c *Cluster) AwaitFeatures(ctx context.Context) {
	if c.witnesses.none() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, min(c.rule.interval(), c.local.Limits().ClaimWindow/10))
	defer cancel()
	select {
	case <-c.features.asked:
	case <-ctx.Done():
	}
}

// runFeatures asks each balancer that appears for its features, until it has answered.
func (c *Cluster) runFeatures(ctx context.Context) error {
	answered := map[string]feature.Set{} // by JournalInfo.Holder
	sawOlder := false                    // it counts while it is silent, since it may go on
	endWait := sync.OnceFunc(func() { close(c.features.asked) })
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.features.beat:
		}
		live := c.liveHolders()
		maps.DeleteFunc(answered, func(holder string, _ feature.Set) bool {
			if live[holder] == 0 {
				c.mail.SetTooOld(holder, false)
			}
			return live[holder] == 0
		})
		asked := map[uint32]string{}
		for holder, journal := range live {
			if _, ok := answered[holder]; !ok {
				asked[journal] = holder
			}
		}
		if len(asked) > 0 {
			c.features.confirmed.Store(0)
		}
		was := feature.Set(c.features.lacking.Load())
		c.askLoads(ctx, asked, message{}, func(holder string, l *load) {
			answered[holder] = l.features()
			c.mail.SetTooOld(holder, !l.Topics)
			c.features.lacking.Or(uint64(c.lackedBy(l.features()))) // at once, since another one may never answer
		})
		var lacking feature.Set
		for _, has := range answered {
			lacking |= c.lackedBy(has)
		}
		if _, silent := c.others(); len(answered) == len(live) && (len(silent) == 0 || !sawOlder) {
			c.features.confirmed.Store(uint64(c.opt.Features &^ lacking))
			sawOlder = lacking != 0
		}
		c.features.lacking.Store(uint64(lacking))
		endWait()
		if lacking != 0 && was != lacking {
			c.log.Info("an older balancer shares the store; clients can't use these features until it is updated", "features", lacking.Names())
		}
	}
}

// lackedBy returns the features that clients can't use beside a balancer that has the given ones.
func (c *Cluster) lackedBy(has feature.Set) feature.Set {
	// A view names the balancers that lack it, and a worker forwards for each balancer that can.
	return c.opt.Features &^ has &^ (feature.ClusterViews | feature.Forward)
}

// liveHolders returns the other balancers that beat, each with the number of one of its journals.
func (c *Cluster) liveHolders() map[string]uint32 {
	alive, _ := c.others()
	holders := make(map[string]uint32, len(alive))
	for journal := range alive {
		holders[c.holder(journal).Holder] = journal
	}
	return holders
}

func (l *load) features() feature.Set {
	if len(l.Features) == 0 {
		return feature.Unannounced
	}
	return feature.Parse(l.Features)
}
