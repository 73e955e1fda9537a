package dispatch

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// senderUntil is a session that ends at a time.
type senderUntil time.Time

func (s senderUntil) delivered(*LateResult) bool { return time.Now().Before(time.Time(s)) }

func TestLateResults_DeliveryFails_RepeatsUntilItWorksOrTheWorkerLeaves(t *testing.T) {
	for name, c := range map[string]struct {
		worksAfter, leavesAfter time.Duration
		wantMillis              []int64
	}{
		"it works":          {5 * time.Second, time.Hour, []int64{0, 100, 300, 700, 1500, 3100, 5100}},
		"the worker leaves": {time.Hour, 200 * time.Millisecond, []int64{0, 100, 300}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began, tries := time.Now(), []int64(nil)
			l := newLateResults(func(_ context.Context, results []LateResult) {
				tries = append(tries, time.Since(began).Milliseconds())
				if results[0].Err = nil; time.Since(began) < c.worksAfter {
					results[0].Err = errors.New("no connection")
				}
			})
			l.add(senderUntil(began.Add(c.leavesAfter)), LateResult{})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			if l.run(ctx); !slices.Equal(tries, c.wantMillis) {
				t.Errorf("%s: tried at %v ms, want %v", name, tries, c.wantMillis)
			}
		})
	}
}

func TestLateResults_ManyResultsTimeOut_DeliversFewerAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		delivered := 0
		l := newLateResults(func(ctx context.Context, results []LateResult) {
			err := readRows(ctx, len(results))
			for i := range results {
				if results[i].Err = err; err == nil {
					delivered++
				}
			}
		})
		for range 2000 {
			l.add(senderUntil(time.Now().Add(time.Hour)), LateResult{})
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if l.run(ctx); delivered != 2000 {
			t.Errorf("%d results were delivered, want 2000", delivered)
		}
	})
}
