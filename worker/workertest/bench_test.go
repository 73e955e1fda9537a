package workertest

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"testing"

	"golang.org/x/sync/errgroup"

	"reparto/worker"
)

// BenchmarkReplay measures a pass in which all steps are saved already.
func BenchmarkReplay(b *testing.B) {
	for _, goroutines := range []int{0, 8, 10_000} {
		for _, steps := range []int{1000, 10_000} {
			b.Run(fmt.Sprintf("goroutines=%d/steps=%d", goroutines, steps), func(b *testing.B) {
				var run Run
				h := manySteps(steps, goroutines)
				if _, err := run.Call(b.Context(), h, worker.Task{}); err != nil {
					b.Fatal(err)
				}
				for b.Loop() {
					if _, err := run.Call(b.Context(), h, worker.Task{}); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// manySteps returns a handler whose steps run in at most so many goroutines, or else in its own.
func manySteps(steps, goroutines int) worker.Handler {
	return func(ctx context.Context, _ worker.Task) ([]byte, error) {
		var g errgroup.Group
		g.SetLimit(goroutines)
		for i := range steps {
			step := func() error {
				_, err := worker.Step(ctx, "item/"+strconv.Itoa(i), func(context.Context) (int, error) {
					runtime.Gosched() // so that the steps overlap
					return i, nil
				})
				return err
			}
			if goroutines > 0 {
				g.Go(step)
			} else if err := step(); err != nil {
				return nil, err
			}
		}
		return nil, g.Wait()
	}
}
