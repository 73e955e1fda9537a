//go:build unix

package embedded_test

import (
	"context"
	"runtime"
	"sync"
	"testing"

	"reparto"
	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/worker"
)

func TestWork_Slots_AreSixteenForEachProcessorUnlessSet(t *testing.T) {
	usual := 16 * runtime.GOMAXPROCS(0)
	for name, c := range map[string]struct {
		options worker.Options
		slots   int
	}{
		"default":              {worker.Options{}, usual},
		"set":                  {worker.Options{Slots: 600}, 600},
		"beside most prefetch": {worker.Options{Prefetch: 65535}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			b := start(t, reparto.Options{Store: "memory:"})
			var all sync.WaitGroup
			all.Add(c.slots)
			meet := func(context.Context, worker.Task) ([]byte, error) {
				all.Done()
				all.Wait()
				return nil, nil
			}
			testkit.Background(t, func(ctx context.Context) error {
				return b.Work(ctx, worker.Handlers{"meet": meet}, c.options)
			})
			for range c.slots - 1 {
				_, err := b.Client().Enqueue(t.Context(), client.DurableTask{Function: "meet"})
				check(t, err)
			}
			_, err := b.Client().Run(t.Context(), client.DurableTask{Function: "meet"})
			check(t, err)

			unserved, err := b.Client().Enqueue(t.Context(), client.DurableTask{Function: "meet", Delay: testkit.Patience})
			check(t, err)
			x, err := b.Client().Explain(t.Context(), unserved)
			check(t, err)
			if want := c.slots + c.options.Prefetch; x.Slots != want {
				t.Errorf("the worker takes %d tasks, want %d", x.Slots, want)
			}
		})
	}
}
