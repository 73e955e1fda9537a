package api

import (
	"errors"
	"sync"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/account"
)

// maxChangesBytes limits the approximate size of the changes that wait for one client.
const maxChangesBytes = 4 << 20

// ErrSlowWatcher ends the watch of a client that does not read.
var ErrSlowWatcher = errors.New("more changes wait for the client than the balancer keeps; read faster, and continue with the last seq")

// changes is a queue of what a watch has not sent yet, with one entry for each task: its
// latest state. It is a dispatch.Follower.
type changes struct {
	ready chan struct{} // holds a token when there may be an entry

	mu    sync.Mutex
	queue []change
	taken int            // how many entries were taken; the index of the first one in at
	at    map[string]int // by task ID, where its entry is
	bytes int
	over  bool            // there were too many
	held  account.Holding // for the entries; all watches share the records
}

type change struct {
	r     *task.Record
	since time.Time // see dispatch.Follower
}

// Changed implements dispatch.Follower.
func (c *changes) Changed(r *task.Record, since time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.over {
		return
	}
	if i, waits := c.at[r.ID]; waits {
		old := &c.queue[i-c.taken]
		c.bytes += sizeOfRecord(r) - sizeOfRecord(old.r)
		old.r = r
	} else {
		if c.at == nil {
			c.at = map[string]int{}
		}
		c.at[r.ID] = c.taken + len(c.queue)
		c.queue = append(c.queue, change{r, since})
		c.bytes += sizeOfRecord(r)
	}
	if c.bytes > maxChangesBytes && len(c.queue) > 1 || c.held.Resize(c.entryBytes()) != nil {
		c.drop()
	}
	select {
	case c.ready <- struct{}{}:
	default:
	}
}

// entryBytes returns the memory of the entries, in steps, so that a watch that keeps up needs none.
func (c *changes) entryBytes() int { return len(c.queue) / 64 * (8 << 10) }

// drop empties the queue for good. The caller holds c.mu.
func (c *changes) drop() {
	c.over, c.queue, c.at = true, nil, nil
	c.held.Release()
}

func (c *changes) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.drop()
}

// take returns the oldest entry, or nil if there is none. The client then has every
// change before the time since, if that is not zero.
func (c *changes) take() (r *task.Record, since time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.over:
		return nil, since, Refuse(ErrSlowWatcher)
	case len(c.queue) == 0:
		return nil, since, nil
	}
	r = c.queue[0].r
	c.queue[0] = change{}
	c.queue = c.queue[1:]
	c.taken++
	c.bytes -= sizeOfRecord(r)
	delete(c.at, r.ID)
	c.held.Overdraw(c.entryBytes())
	if len(c.queue) > 0 {
		return r, c.queue[0].since, nil
	}
	c.queue = nil
	return r, since, nil
}

// sizeOfRecord returns the approximate size of a record without its payload.
func sizeOfRecord(r *task.Record) int { return 512 + 128*len(r.Attempts) + r.Outcome.Bytes() }
