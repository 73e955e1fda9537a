//go:build unix

package embedded_test

import (
	"context"
	"runtime"
	"testing"

	"reparto"
	"reparto/internal/test/testkit"
	"reparto/worker"
	"reparto/worker/typed"
)

// runComputing runs many CPU-bound jobs on one processor, until the process is killed.
func runComputing(ctx context.Context, b *reparto.Balancer) error {
	runtime.GOMAXPROCS(1)
	job := typed.DefineJob[int]("compute")
	if _, err := job.EnqueueAll(ctx, b.Client(), make([]int, 100)); err != nil {
		return err
	}
	return b.Work(ctx, job.Handlers(func(ctx context.Context, _ worker.Task, _ int) error {
		for {
			if err := ctx.Err(); err != nil {
				return err
			}
		}
	}), worker.Options{Slots: 512})
}

func TestApplication_HandlersStarveItsBalancer_WarnsAndNamesSlots(t *testing.T) {
	testkit.Long(t)
	p := startApplication(t, "computing", "memory:")
	defer p.Kill()
	p.WaitLine(`WARN .* lower worker\.Options\.Slots`)
}
