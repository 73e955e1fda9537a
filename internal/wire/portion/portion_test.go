package portion

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/wire/loop"
)

const limit = 4 * time.Second

// store stands for one that always has a backlog, and counts the calls that time out.
type store struct {
	takes    func(rows int) time.Duration
	timeouts int
}

func rowsPerSecond(n int) func(int) time.Duration {
	return func(rows int) time.Duration { return time.Duration(rows) * time.Second / time.Duration(n) }
}

func (s *store) call(ctx context.Context, rows int) (int, error) {
	if !loop.Sleep(ctx, s.takes(rows)) {
		s.timeouts++
	}
	return rows, ctx.Err()
}

func (s *store) work(t *testing.T, size *Size, calls int) {
	for range calls {
		_ = size.Do(t.Context(), s.call) // it counts the timeouts
	}
}

func TestSize_SlowStore_SettlesAndGrowsOnceItIsFast(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size, s := NewSize(16, 16_000, limit), &store{takes: rowsPerSecond(300)}
		s.work(t, size, 1000)
		if s.timeouts != 2 || size.Get() != 1000 {
			t.Errorf("%d timeouts, and the size is %d; want 2 and 1000", s.timeouts, size.Get())
		}
		s.takes = rowsPerSecond(100_000)
		s.work(t, size, 4)
		if size.Get() != 16_000 {
			t.Errorf("after four quick calls the size is %d, want 16000", size.Get())
		}
	})
}

func TestSize_LongOutage_IsBackAfterAFewCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size, s := NewSize(16, 16_000, limit), &store{takes: func(int) time.Duration { return time.Hour }}
		s.work(t, size, 100)
		if size.Get() != 16 {
			t.Errorf("the size is %d, want the least", size.Get())
		}
		s.takes = rowsPerSecond(100_000)
		s.work(t, size, 10)
		if size.Get() != 16_000 {
			t.Errorf("after ten calls the size is %d, want 16000", size.Get())
		}
	})
}

// The duration of small calls does not show that this store can't take large ones.
func TestSize_StoreHangsBeyondSomeAmount_StaysBelowItUntilTheBacklogEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size, s := NewSize(16, 16_000, limit), &store{}
		s.takes = func(rows int) time.Duration { return time.Duration(rows/5000)*time.Hour + time.Second/2 }
		s.work(t, size, 10_000)
		if s.timeouts != 2 || size.Get() != 4000 {
			t.Errorf("%d timeouts, and the size is %d; want 2 and 4000", s.timeouts, size.Get())
		}
		size.Note(1, 0, nil)
		s.takes = rowsPerSecond(100_000)
		s.work(t, size, 2)
		if size.Get() != 16_000 {
			t.Errorf("the size is %d, want 16000", size.Get())
		}
	})
}

func TestSize_FailureIsNoTimeoutOfTheStore_Stays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size, s := NewSize(16, 1000, limit), &store{takes: rowsPerSecond(500)}
		size.Note(1000, limit, errors.New("connection refused"))
		size.Note(16, limit, context.DeadlineExceeded) // too small to be the cause
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := size.Do(impatient, s.call); err == nil || size.Get() != 1000 {
			t.Errorf("the size is %d after the error %v, want 1000 after an error", size.Get(), err)
		}
	})
}

func TestInsist_EveryCallTimesOut_EndsAtTheLeastSize(t *testing.T) {
	var sizes []int
	err := NewSize(16, 1000, time.Hour).Insist(t.Context(), func(_ context.Context, size int) (int, error) {
		sizes = append(sizes, size)
		return size, context.DeadlineExceeded
	})
	if want := []int{1000, 250, 62, 16}; !TimedOut(err) || !slices.Equal(sizes, want) {
		t.Errorf("tried %v, then %v; want %v and a timeout", sizes, err, want)
	}
}

func TestCollect_TooManyForOneCall_TheRepeatReturnsAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		size, s, items := NewSize(16, 1<<20, limit), &store{takes: rowsPerSecond(100)}, make([]int, 1001)
		for i := range items {
			items[i] = i
		}
		read := func(ctx context.Context, some []int) ([]int, error) {
			_, err := s.call(ctx, len(some))
			return slices.Clone(some), err
		}
		if got, err := Collect(t.Context(), size, items, read); got != nil || !TimedOut(err) {
			t.Fatalf("got %d items and %v, want only a timeout", len(got), err)
		}
		if got, err := Collect(t.Context(), size, items, read); err != nil || !slices.Equal(got, items) {
			t.Errorf("got %d items and %v, want all in their order", len(got), err)
		}
	})
}
