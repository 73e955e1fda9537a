package metrics

import (
	"math"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"reparto/internal/engine/dispatch"
)

// classic holds the upper bounds, in seconds, of the buckets for scrapers that do not
// read native histograms. Their counts are exact to within one native bucket, 9 %.
var classic = []float64{.001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10, 30, 60, 300, 1800}

// bothKinds is a native histogram that also has classic buckets, as the library's own
// histograms do.
type bothKinds struct {
	prometheus.Metric
	buckets []*dto.Bucket
}

// Write implements prometheus.Metric.
func (b *bothKinds) Write(m *dto.Metric) error {
	if err := b.Metric.Write(m); err != nil {
		return err
	}
	m.Histogram.Bucket = b.buckets
	return nil
}

// total returns the number of counted durations.
func total(h *dispatch.Histogram) (n uint64) {
	if h == nil {
		return 0
	}
	for _, count := range h.Counts {
		n += count
	}
	return n
}

// histogram sends a histogram of the dispatcher; it sends nothing if h is nil.
func histogram(to chan<- prometheus.Metric, d *prometheus.Desc, h *dispatch.Histogram, labels ...string) {
	if h == nil {
		return
	}
	native, count := map[int]int64{}, uint64(0)
	buckets := make([]*dto.Bucket, len(classic))
	next := 0
	upTo := func(end float64) { // completes the classic buckets with bounds below end
		for next < len(classic) && classic[next] < end {
			le, n := classic[next], count
			buckets[next] = &dto.Bucket{UpperBound: &le, CumulativeCount: &n}
			next++
		}
	}
	for i, n := range h.Counts {
		if n == 0 {
			continue
		}
		index := i + dispatch.HistogramOffset
		upTo(math.Exp2(float64(index) / (1 << dispatch.HistogramSchema)))
		native[index] = int64(n)
		count += n
	}
	upTo(math.Inf(1))
	metric, err := prometheus.NewConstNativeHistogram(d, count, h.Sum, native, nil, 0, dispatch.HistogramSchema, prometheus.DefNativeHistogramZeroThreshold, time.Time{}, labels...)
	if err != nil {
		to <- prometheus.NewInvalidMetric(d, err)
		return
	}
	to <- &bothKinds{metric, buckets}
}
