package retry

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
)

func TestEach_YieldsEveryResult_WithinTheLimit(t *testing.T) {
	items := make([]int, 1000)
	for i := range items {
		items[i] = i
	}
	var running, most atomic.Int32
	var got []int
	for r := range Each(t.Context(), items, 7, func(_ context.Context, i int) int {
		now := running.Add(1)
		defer running.Add(-1)
		for m := most.Load(); now > m && !most.CompareAndSwap(m, now); m = most.Load() {
		}
		return i
	}) {
		got = append(got, r)
	}
	if slices.Sort(got); !slices.Equal(got, items) || most.Load() > 7 {
		t.Errorf("%d results, with up to %d calls at a time", len(got), most.Load())
	}
	for range Each(t.Context(), nil, 7, func(context.Context, int) int { return 0 }) {
		t.Error("a result of nothing")
	}
}

func TestEach_LeftEarly_EndsTheCalls(t *testing.T) {
	for r := range Each(t.Context(), []int{0, 1, 2}, 3, func(ctx context.Context, i int) int {
		if i > 0 {
			<-ctx.Done()
		}
		return i
	}) {
		if r != 0 {
			t.Errorf("%d came first", r)
		}
		break
	}
}
