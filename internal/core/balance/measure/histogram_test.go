package measure

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"
)

// TestHistogram_EachDuration_IsWithinItsBucket verifies that each duration is between the bounds of its bucket.
func TestHistogram_EachDuration_IsWithinItsBucket(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	for range 100_000 {
		d := time.Duration(math.Exp2(rng.Float64() * 47)) // 1 ns to 39 h
		i := bucketOf(d)
		if i > 0 && d.Seconds() <= Bound(i-1)*(1-1e-12) || i < buckets-1 && d.Seconds() > Bound(i)*(1+1e-12) {
			t.Fatalf("%v is in bucket %d, from %g to %g s", d, i, Bound(i-1), Bound(i))
		}
	}
	for d, want := range map[time.Duration]int{-time.Second: 0, 0: 0, 1: 0, time.Second: -HistogramOffset, 1000 * time.Hour: buckets - 1} {
		if got := bucketOf(d); got != want {
			t.Errorf("%v is in bucket %d, want %d", d, got, want)
		}
	}
}

// TestHistogram_Recent_CoversLast30To60Seconds verifies that quantiles cover the last 30 to 60 seconds and are at
// most a tenth too high.
func TestHistogram_Recent_CoversLast30To60Seconds(t *testing.T) {
	start := time.Unix(1_000_000_020, 0) // a half minute begins here
	var h Histogram
	if l := h.Recent(start); l != (Latency{}) {
		t.Errorf("%+v of nothing", l)
	}
	for i := range 1000 {
		h.Add(start.Add(time.Duration(i)*10*time.Millisecond), time.Duration(i+1)*time.Millisecond)
	}
	near := func(got, want time.Duration) bool { return got >= want && got <= want*11/10 }
	for _, after := range []time.Duration{10 * time.Second, 59 * time.Second} {
		l := h.Recent(start.Add(after))
		if l.Count != 1000 || !near(l.P50, 500*time.Millisecond) || !near(l.P99, 990*time.Millisecond) {
			t.Errorf("%v later: %+v", after, l)
		}
	}
	h.Add(start.Add(61*time.Second), time.Hour)
	if l := h.Recent(start.Add(61 * time.Second)); l.Count != 1 || !near(l.P50, time.Hour) {
		t.Errorf("a minute later: %+v", l)
	}
	if l := h.Recent(start.Add(time.Hour)); l.Count != 0 {
		t.Errorf("an hour later: %+v", l)
	}
	if n := sum(h.Counts[:]); n != 1001 || math.Abs(h.Sum-(500.5+3600)) > 1e-6 {
		t.Errorf("%d in all, %v s", n, h.Sum)
	}
}

func sum(counts []uint64) (n uint64) {
	for _, c := range counts {
		n += c
	}
	return n
}
