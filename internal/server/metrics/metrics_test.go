package metrics

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.uber.org/goleak"

	"reparto/internal/api"
	"reparto/internal/api/textpeers"
	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/problem"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// all has a value for every metric.
type all struct{}

func (all) Info() dispatch.Info { return dispatch.Info{} }

func (all) Measures() dispatch.Measures {
	ended := map[dispatch.EndReason]int64{}
	for _, reason := range dispatch.EndReasons {
		ended[reason] = 1
	}
	return dispatch.Measures{
		Failing:       []balance.FailingWorker{{WorkerID: "w", Function: "f"}},
		SessionsEnded: ended,
		Functions:     []dispatch.Measure{{Function: "f", Dispatch: &dispatch.Histogram{}, Run: &dispatch.Histogram{}}},
	}
}

func (all) List() ([]problem.Fact, []problem.Kind) { return nil, nil }

func (all) RefusalCounts() (calls, tasks map[api.Refused]uint64) {
	some := map[api.Refused]uint64{{Reason: "QUEUE_FULL"}: 1}
	return some, some
}

func (all) TextPeers() textpeers.Counts { return textpeers.Counts{} }

// TestHistogram_ClassicBuckets_MatchNativeOnes: the classic buckets are cumulative and match the native ones to
// within one native bucket.
func TestHistogram_ClassicBuckets_MatchNativeOnes(t *testing.T) {
	h := &dispatch.Histogram{Sum: 7}
	for i := range h.Counts {
		h.Counts[i] = uint64(i % 3)
	}
	to := make(chan prometheus.Metric, 1)
	histogram(to, waited, h, "f")
	var m dto.Metric
	if err := (<-to).Write(&m); err != nil {
		t.Fatal(err)
	}
	got := m.GetHistogram()
	before := uint64(0)
	for k, b := range got.GetBucket() {
		want := uint64(0)
		for i, n := range h.Counts {
			if measure.Bound(i) <= classic[k] {
				want += n
			}
		}
		if n := b.GetCumulativeCount(); b.GetUpperBound() != classic[k] || n < want || n > want+2 || n < before {
			t.Errorf("up to %g s: %d, want %d", b.GetUpperBound(), n, want)
		}
		before = b.GetCumulativeCount()
	}
	if got.GetSampleCount() < before || got.GetSampleSum() != 7 {
		t.Errorf("%d in all, %g s", got.GetSampleCount(), got.GetSampleSum())
	}
}
