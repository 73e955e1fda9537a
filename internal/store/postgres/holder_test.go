package postgres

import (
	"math"
	"testing"
)

func TestFollowsMerges_NumbersOfProcesses_OnlyTodaysDo(t *testing.T) {
	for range 1000 {
		if holder := newHolder(); holder >= 0 || !followsMerges(holder) {
			t.Fatalf("%d counts as the number of an older balancer", holder)
		}
	}
	for _, older := range []int64{1, -1, math.MaxInt64, math.MinInt64 + 2, -0x1234_5678_9abc_def0} {
		if followsMerges(older) {
			t.Errorf("%d counts as the number of today's balancer", older)
		}
	}
}
