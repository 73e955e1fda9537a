// Package loop has the two steps that the goroutines of balancers and SDKs share: a pause that a
// context ends, and a wake-up that never blocks.
package loop

import (
	"context"
	"time"
)

// Sleep waits for d. It returns false if ctx ends first.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return ctx.Err() == nil
	}
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// Wake sends to ready, which must have a buffer of one, unless an earlier wake-up is still in it.
func Wake(ready chan<- struct{}) {
	select {
	case ready <- struct{}{}:
	default:
	}
}
