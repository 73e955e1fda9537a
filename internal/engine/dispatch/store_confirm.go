package dispatch

import (
	"context"
	"errors"
)

// If a write to a shared store fails because no standby confirms it, other balancers can still read its rows, and a
// failover loses them. A standby that has a later write has those rows too. So an answer that rests on a read is safe
// once a later write has succeeded on the same server.

var errStoreRecovered = errors.New("the connection to the store has failed during the call; repeat the call")

// ConfirmReads returns nil once no failover can undo what the caller has read from the store so far. In a shared store,
// it waits for a write. The error is a *StoreError, or ctx's.
func (d *Dispatcher) ConfirmReads(ctx context.Context) error {
	if !d.shared() {
		return nil
	}
	return d.joinCheck().awaitConfirmation(ctx)
}

// awaitConfirmation is like await, for a caller that relies on what it has read before it joined the group.
func (g *group) awaitConfirmation(ctx context.Context) error {
	if err := g.await(ctx); err != nil {
		return err
	}
	if g.followsRecovery {
		return &StoreError{errStoreRecovered}
	}
	return nil
}

// noteRecoveries sets followsRecovery in the open groups, if the store has recovered during the write that has just
// ended. total is Options.StoreRecoveries. The caller holds Dispatcher.mu.
func (c *committer) noteRecoveries(written *group, total uint64) {
	if total == c.recoveries {
		return
	}
	c.recoveries = total
	written.followsRecovery = true
	if c.next != nil {
		c.next.followsRecovery = true
	}
}
