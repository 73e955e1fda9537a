package cluster

import (
	"context"
	"slices"
	"sync"

	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/mail"
	"reparto/internal/engine/watch"
	"reparto/internal/wire/loop"
)

// watches holds the tasks of this balancer for which others wait.
type watches struct {
	ready chan struct{} // wakes runWatches

	mu       sync.Mutex          // guards what follows
	askers   map[string][]uint32 // the journals of those that wait for a task
	finished map[uint32][]string // what to report to each
}

// watchForPeer handles the request of another balancer's watch.Watcher.
func (c *Cluster) watchForPeer(ctx context.Context, _ uint32, m *watch.Message) error {
	c.local.Recall(ctx, m.IDs...)
	c.watches.add(c.local, m.IDs, m.From)
	return nil
}

// add reports to a journal when the tasks finish; at once for those that the dispatcher
// does not hold.
func (w *watches) add(d *dispatch.Dispatcher, ids []string, asker uint32) {
	var unknown []string
	w.mu.Lock()
	for _, id := range ids {
		if len(w.askers[id]) == 0 {
			unknown = append(unknown, id)
		}
		if !slices.Contains(w.askers[id], asker) {
			w.askers[id] = append(w.askers[id], asker)
		}
	}
	w.mu.Unlock()
	absent := d.Watch(w, unknown)
	if len(absent) == 0 {
		return
	}
	done := make([]dispatch.Finished, len(absent))
	for i, id := range absent {
		done[i].TaskID = id
	}
	w.Done(done)
}

// Done implements dispatch.Waiter.
func (w *watches) Done(done []dispatch.Finished) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := range done {
		id := done[i].TaskID
		for _, asker := range w.askers[id] {
			w.finished[asker] = append(w.finished[asker], id)
		}
		delete(w.askers, id)
	}
	loop.Wake(w.ready)
}

// take returns what must be reported to each journal.
func (w *watches) take() map[uint32][]string {
	w.mu.Lock()
	defer w.mu.Unlock()
	all := w.finished
	w.finished = map[uint32][]string{}
	return all
}

// runWatches reports outcomes to other balancers until ctx ends. Outcomes that become
// ready during a report share the next one.
func (c *Cluster) runWatches(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-c.watches.ready:
		}
		if err := c.mail.Send(ctx, mail.Finished, watch.Letters(0, c.watches.take())...); err != nil && ctx.Err() == nil {
			c.log.Debug("outcomes can't be reported; the others find them in the store", "error", err)
		}
	}
}
