package measure

import (
	"cmp"
	"math"
	"time"
)

// Histogram counts durations in buckets, each of which is 2^(1/8), about 9 %, wider
// than the one before. They are those of a Prometheus native histogram with schema 3
// (https://prometheus.io/docs/specs/native_histograms/). Adding a duration costs a few
// nanoseconds.
type Histogram struct {
	Counts [buckets]uint64 // bucket i counts durations above Bound(i-1), up to Bound(i)
	Sum    float64         // seconds
	step   int64           // the current half minute, counted from 1970
	// The last duration and its bucket: the durations of a batch are mostly equal.
	last   time.Duration
	bucket int
	// Counts at the beginning of the previous half minute, and of the current one
	// (step).
	begin [2][buckets]uint64
}

const (
	// HistogramSchema is the bucket width in the terms of Prometheus.
	HistogramSchema = 3
	// perDoubling is the number of buckets from a duration to twice that.
	perDoubling = 1 << HistogramSchema
	// The range is from about 1 µs to 36 hours. The buckets at its ends also count all
	// durations beyond it.
	lowest, highest = -20, 17
	buckets         = (highest-lowest)*perDoubling + 1
	halfMinute      = 30
)

// HistogramOffset is the Prometheus index of bucket 0.
const HistogramOffset = lowest * perDoubling

// steps are the lower ends of the buckets within a doubling, from 1/2 on.
var steps = func() (s [perDoubling]float64) {
	for i := range s {
		s[i] = math.Exp2(float64(i)/perDoubling - 1)
	}
	return s
}()

// Bound is the upper end of bucket i, in seconds.
func Bound(i int) float64 { return math.Exp2(float64(i+HistogramOffset) / perDoubling) }

func bucketOf(d time.Duration) int {
	if d <= 0 {
		return 0
	}
	fraction, exponent := math.Frexp(seconds(d)) // fraction in [1/2, 1)
	i := 0
	for i < perDoubling && steps[i] < fraction {
		i++
	}
	return min(max((exponent-1)*perDoubling+i-HistogramOffset, 0), buckets-1)
}

// Add counts a duration.
func (h *Histogram) Add(now time.Time, d time.Duration) {
	h.advance(now)
	if d != h.last {
		h.last = d
		h.bucket = bucketOf(d)
	}
	h.Counts[h.bucket]++
	if d > 0 {
		h.Sum += seconds(d)
	}
}

// seconds is d.Seconds with one division.
func seconds(d time.Duration) float64 { return float64(d) / 1e9 }

// advance moves begin on if a new half minute has begun.
func (h *Histogram) advance(now time.Time) {
	switch step := now.Unix() / halfMinute; {
	case step <= h.step:
	case step == h.step+1:
		h.begin[0], h.begin[1], h.step = h.begin[1], h.Counts, step
	default:
		h.begin[0], h.begin[1], h.step = h.Counts, h.Counts, step
	}
}

// Latency summarizes the durations of the last 30 to 60 seconds. Quantiles are the
// upper bounds of their buckets.
type Latency struct {
	Count    int64
	P50, P99 time.Duration
}

// Recent summarizes the durations of the last 30 to 60 seconds.
func (h *Histogram) Recent(now time.Time) (l Latency) {
	if h == nil {
		return l
	}
	h.advance(now)
	var counts [buckets]uint64
	for i := range counts {
		counts[i] = h.Counts[i] - h.begin[0][i]
		l.Count += int64(counts[i])
	}
	at := func(q float64) time.Duration {
		rank := int64(math.Ceil(q * float64(l.Count)))
		for i, n := range counts {
			rank -= int64(n)
			if rank <= 0 {
				return time.Duration(Bound(i) * float64(time.Second))
			}
		}
		return 0
	}
	if l.Count > 0 {
		l.P50 = at(0.50)
		l.P99 = at(0.99)
	}
	return l
}

// merged adds the counts of other to h and returns the sum; either may be nil.
func (h *Histogram) merged(other *Histogram) *Histogram {
	if h == nil || other == nil {
		return cmp.Or(h, other)
	}
	for i, n := range other.Counts {
		h.Counts[i] += n
	}
	h.Sum += other.Sum
	return h
}

func (h *Histogram) copied() *Histogram {
	if h == nil {
		return nil
	}
	c := *h
	return &c
}
