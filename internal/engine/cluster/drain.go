package cluster

import (
	"context"
	"sync"
	"time"

	"reparto/internal/wire/loop"
)

// handOverPause is the time between two looks for homes to hand over. A drain that ends sooner needs none.
const handOverPause = 500 * time.Millisecond

// Drain is that of the Dispatcher, and meanwhile hands the homes of functions over to the other balancers.
func (b *Backend) Drain(ctx context.Context) error {
	draining, end := context.WithCancel(ctx)
	var handing sync.WaitGroup
	defer handing.Wait()
	defer end()
	handing.Go(func() { b.c.handOverHomes(draining) })
	return b.Dispatcher.Drain(ctx)
}

// handOverHomes gives each home away once nothing runs in it, until ctx ends.
func (c *Cluster) handOverHomes(ctx context.Context) {
	for warned := false; loop.Sleep(ctx, handOverPause); {
		if alive, _ := c.others(); len(alive) == 0 {
			continue
		}
		functions, err := c.local.HandOverHomes(ctx, c.store.MoveHomes)
		switch {
		case err == nil && len(functions) > 0:
			c.log.Info("homes of functions handed over, with their tasks", "functions", functions)
			c.homes.Changed()
		case err != nil && ctx.Err() == nil && !warned:
			warned = true
			c.log.Warn("homes of functions can't be handed over; the balancer tries again", "error", err)
		}
	}
}
