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
			if _, err := worker.Step(ctx, "0123456789"[i:i+1], func(context.Context) (int, error) { return i, nil }); err != nil {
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
