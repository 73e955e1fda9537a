package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/store/memory"
)

// firsts counts the schedules of a function for which each balancer ranks first. All must agree on
// the ranking.
func firsts(t *testing.T, function string, all ...*balancer) []int {
	t.Helper()
	time.Sleep(6 * time.Second) // two beats, and telling
	counts := make([]int, len(all))
	for n := range 300 {
		var ranks []int
		for _, b := range all {
			ranks = append(ranks, b.c.Rank(function)(fmt.Sprint("report-", n)))
		}
		if sorted := slices.Compact(slices.Sorted(slices.Values(ranks))); len(sorted) != len(all) || sorted[len(all)-1] != len(all)-1 {
			t.Fatalf("the ranks for schedule %d are %v", n, ranks)
		}
		counts[slices.Index(ranks, 0)]++
	}
	return counts
}

func TestRank_Balancers_ShareSchedulesAndPreferThoseWithAWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store, o := memory.New(), Options{Scheduled: func() []string { return []string{"f", "g"} }}
		a, b, c := startBalancer(t, store, o), startBalancer(t, store.Share(), o), startBalancer(t, store.Share(), o)
		startBalancer(t, store.Share(), Options{}) // like an older one, it tells nothing
		b.attach(t, "w").work()
		if counts := firsts(t, "g", a, b, c); slices.Min(counts) < 60 {
			t.Errorf("without any worker: %v", counts)
		}
		if counts := firsts(t, "f", a, b, c); counts[1] != 300 {
			t.Errorf("with a worker at the second: %v", counts)
		}
		b.kill()
		if counts := firsts(t, "f", a, c); slices.Min(counts) < 100 {
			t.Errorf("after its end: %v", counts)
		}
	})
}
