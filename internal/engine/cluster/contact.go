package cluster

import (
	"sync"
	"time"
)

// contact is the result of the latest beat. It has its own lock, since the dispatcher asks under its.
type contact struct {
	mu     sync.Mutex
	ended  time.Time // zero before the first beat
	failed bool
}

func (c *contact) beaten(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.ended, c.failed = time.Now(), err != nil
}

// OutOfContact implements dispatch.Peers: the latest beat has failed, or the next one is overdue. Unlike CutOff, it is
// also true right after a standstill of the process.
func (c *Cluster) OutOfContact() bool {
	c.contact.mu.Lock()
	defer c.contact.mu.Unlock()
	ended := c.contact.ended
	if ended.IsZero() {
		return false
	}
	age := max(time.Since(ended), time.Since(ended.Round(0))) // the monotonic clock stops while the machine is suspended
	return c.contact.failed || age > c.rule.liveTimeout()
}
