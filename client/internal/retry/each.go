package retry

import (
	"context"
	"iter"
	"sync"
)

// Each calls f for every item, at most limit at a time and in their order, and yields
// the results in the order in which they come. Leaving the loop early, like the end of
// ctx, ends the context of f; the loop returns when no call is left.
func Each[In, Out any](ctx context.Context, items []In, limit int, f func(context.Context, In) Out) iter.Seq[Out] {
	return func(yield func(Out) bool) {
		running, stop := context.WithCancel(ctx)
		next, results, left := make(chan In), make(chan Out), make(chan struct{})
		var workers sync.WaitGroup
		for range min(limit, len(items)) {
			workers.Go(func() {
				for item := range next {
					select {
					case results <- f(running, item):
					case <-left:
					}
				}
			})
		}
		defer func() {
			close(left)
			close(next)
			stop()
			workers.Wait()
		}()
		for started, yielded := 0, 0; yielded < len(items); {
			start, item := next, items[min(started, len(items)-1)]
			if started == len(items) {
				start = nil
			}
			select {
			case start <- item:
				started++
			case r := <-results:
				yielded++
				if !yield(r) {
					return
				}
			}
		}
	}
}
