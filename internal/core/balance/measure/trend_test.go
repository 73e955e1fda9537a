package measure

import (
	"slices"
	"testing"
	"time"
)

func TestTrend_Lengths_OnlyLastingGrowthCounts(t *testing.T) {
	for name, c := range map[string]struct{ lengths, want []int }{
		"twice the load": {[]int{0, 40, 80, 120, 160}, []int{0, 0, 0, 120, 120}},
		"with a dip":     {[]int{0, 40, 80, 120, 115, 150}, []int{0, 0, 0, 120, 75, 70}},
		"and its end":    {[]int{0, 40, 80, 120, 30, 35}, []int{0, 0, 0, 120, 0, 0}},
		"a batch":        {[]int{0, 500, 1000, 990, 980}, []int{0, 0, 0, 0, 0}},
		"level":          {[]int{50, 50, 50, 50, 50}, []int{0, 0, 0, 0, 0}},
	} {
		var trend Trend
		var got []int
		for i, length := range c.lengths {
			got = append(got, trend.Note(time.Unix(1e9, 0).Add(time.Duration(i)*trendStep), length))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
