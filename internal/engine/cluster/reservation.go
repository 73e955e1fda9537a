package cluster

import (
	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// A worker claims its running tasks at the balancer that it dials. Most workers dial the address at which they got the
// tasks, so the tasks continue only if the restarted balancer still has them. A stopping balancer therefore reserves
// its journals (ADR 69). A reservation ends in one of three ways:
//
//   - The balancer starts again under its name, and takes the journals back when it opens the store.
//   - A worker brings running tasks of a journal to another balancer, which adopts that journal at once.
//   - The journal has gone without a beat for a lease, and is adopted as usual.

// Reserve reserves the journals of this balancer, until it starts again. Call it when the drain begins, since a
// platform may kill the process before the drain is over. A journal in which no task outlasts the drain is free at once.
func (c *Cluster) Reserve() {
	c.store.Reserve()
	loop.Wake(c.beatNow)
}

// endReservation lets this balancer adopt a journal although it is reserved.
func (c *Cluster) endReservation(journal uint32) {
	j := c.holder(journal)
	if !j.Reserved {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rule.endReservation(j.Journal)
}

// hasEndedReservation reports whether the journal's holder has reserved it, and a worker has ended that reservation.
// Such a holder is stopping, even if it answers no question: it reads no mail during its last writes.
func (c *Cluster) hasEndedReservation(j task.Journal) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.rule.claimed[j]
}
