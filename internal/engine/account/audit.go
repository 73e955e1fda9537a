package account

import (
	"context"
	"time"
)

// Heap is the memory of the process.
type Heap struct {
	// Live returns the bytes that were in use at the last garbage collection, and Collect runs one.
	Live    func() int
	Collect func()
	// Allowance is how many of these bytes are expected beside the account: the store's cache, messages
	// on their way, and the idle program.
	Allowance int
}

const auditInterval = 250 * time.Millisecond

// Audit compares the account with the heap until ctx ends. What is in use beyond both the account and
// the allowance counts as Other: for example responses that gRPC keeps for a client that does not read,
// or a store in memory. So these lead to refusals too.
func (a *Account) Audit(ctx context.Context, h Heap) {
	timer := time.NewTimer(auditInterval)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		}
		began, counted := time.Now(), a.Counted()
		other := max(h.Live()-counted-h.Allowance, 0)
		// The figure may be minutes old. Renew it if it is news, or about to have consequences.
		if other > 0 && (a.Usage()[Other] == 0 || counted+other >= a.Limit()/4*3) {
			h.Collect()
			other = max(h.Live()-max(counted, a.Counted())-h.Allowance, 0)
		}
		a.Set(Other, other)
		timer.Reset(auditInterval + 10*time.Since(began))
	}
}
