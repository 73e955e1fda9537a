//go:build !race

package workertest

import (
	"context"
	"testing"

	"reparto/worker"
)

// tenSteps is a run without failures or overlapping calls.
func tenSteps(tb testing.TB) {
	_, err := new(Run).Call(context.Background(), func(ctx context.Context, _ worker.Task) ([]byte, error) {
		for i := range 10 {
			name := "0123456789"[i : i+1]
			if _, err := worker.Step(ctx, name, func(context.Context) (int, error) { return i, nil }); err != nil {
				return nil, err
			}
		}
		return nil, nil
	}, worker.Task{})
	if err != nil {
		tb.Fatal(err)
	}
}

func BenchmarkPlainSteps(b *testing.B) {
	for b.Loop() {
		tenSteps(b)
	}
}

// One more allocation in each step is too much. The number includes those of the fake.
func TestStep_WithoutFailuresOrOverlaps_AllocatesNoMore(t *testing.T) {
	const recorded, spare = 216, 5
	if got := testing.AllocsPerRun(20, func() { tenSteps(t) }); got > recorded+spare {
		t.Errorf("ten steps make %v allocations, and %d are recorded: keep new bookkeeping out of it", got, recorded)
	}
}
