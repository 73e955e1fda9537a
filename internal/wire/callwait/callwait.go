// Package callwait lets a worker learn which calls its handlers wait for, so that it notices when they all wait for the
// worker itself.
//
// A handler's context has an Observer, and each operation that waits for the outcome of a function reports that:
//
//	defer callwait.Begin(ctx, function)()
package callwait

import "context"

// Key is the key of a context's Observer.
type Key struct{}

// Observer is the attempt of a handler.
type Observer interface {
	// BeginCall returns the function to call when the wait has ended, or nil if the wait is of no interest. Any
	// goroutine may call both.
	BeginCall(function string) (end func())
}

// Begin reports a wait for a function, if ctx belongs to a handler. Call end once, when the wait is over.
func Begin(ctx context.Context, function string) (end func()) {
	if observer, isObserved := ctx.Value(Key{}).(Observer); isObserved {
		end = observer.BeginCall(function)
	}
	if end == nil {
		return func() {}
	}
	return end
}
