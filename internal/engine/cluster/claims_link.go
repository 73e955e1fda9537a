package cluster

import (
	"context"

	"golang.org/x/sync/errgroup"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// reclaimReads is how many tasks are read at a time for Options.Reclaim. Each read includes a payload.
const reclaimReads = 16

// reclaim passes the tasks that a worker claims to Options.Reclaim, and returns those that it has not restored. listed
// has the tasks as in a listing, which lacks the attempts, so the running ones are read again.
func (c *Cluster) reclaim(ctx context.Context, worker *dispatch.Registration, listed []task.Record) []task.Record {
	if c.opt.Reclaim == nil {
		return listed
	}
	var reading errgroup.Group
	reading.SetLimit(reclaimReads)
	for i := range listed {
		r := &listed[i]
		if r.State != task.Running {
			continue
		}
		reading.Go(func() error {
			whole, err := c.store.Get(ctx, r.ID)
			if whole != nil {
				r.Attempts = whole.Attempts
			}
			return err
		})
	}
	_ = reading.Wait() // a task without its attempts is not restored, and its balancer starts it again
	return c.opt.Reclaim(worker, listed)
}
