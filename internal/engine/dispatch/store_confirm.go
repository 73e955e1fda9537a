package dispatch

import (
	"context"
	"errors"
)

// If a write to a shared store fails because no standby confirms it, other balancers can still read its rows, and a
// failover loses them. A standby that has a later write has those rows too. So an answer that rests on a read is safe
// once a later write has succeeded on the same server.

var errStoreRecovered = errors.New("the connection to the store has failed during the call; repeat the call")

// ReadMark is the moment before a caller's reads, as a count of Options.StoreRecoveries.
type ReadMark uint64

// MarkReads must be called before the reads that ConfirmReads is to confirm. It does not block.
func (d *Dispatcher) MarkReads() ReadMark { return ReadMark(d.opt.StoreRecoveries()) }

// ConfirmReads returns nil once no failover can undo what the caller has read from the store since the mark. In a
// shared store, it waits for a write. The error is a *StoreError, or ctx's.
func (d *Dispatcher) ConfirmReads(ctx context.Context, since ReadMark) error {
	if !d.shared() {
		return nil
	}
	return d.confirmReadsBy(ctx, since, d.joinCheck())
}

// confirmReadsBy is ConfirmReads with a write that the caller has joined after its reads.
func (d *Dispatcher) confirmReadsBy(ctx context.Context, since ReadMark, g *group) error {
	if err := g.await(ctx); err != nil {
		return err
	}
	if d.MarkReads() != since { // the write may have reached another server than the reads
		return &StoreError{errStoreRecovered}
	}
	return nil
}
