package metrics

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"
	"go.uber.org/goleak"

	"reparto/internal/api"
	"reparto/internal/api/textpeers"
	"reparto/internal/border/textport"
	"reparto/internal/core/balance"
	"reparto/internal/core/balance/measure"
	"reparto/internal/core/task"
	"reparto/internal/engine/account"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/engine/payloads"
	"reparto/internal/engine/problem"
	"reparto/internal/engine/scheduler"
	"reparto/internal/store/memory"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// all has a value for every metric.
type all struct{}

func (all) Info() dispatch.Info { return dispatch.Info{} }

func (all) Measures() dispatch.Measures {
	return dispatch.Measures{
		Failing:       []balance.FailingWorker{{WorkerID: "w", Function: "f"}},
		SessionsEnded: map[dispatch.EndReason]int64{dispatch.EndLeft: 1},
		Functions:     []dispatch.Measure{{Function: "f", Dispatch: &dispatch.Histogram{}, Run: &dispatch.Histogram{}}},
	}
}

func (all) List() ([]problem.Fact, []problem.Kind) { return nil, nil }

func (all) RefusalCounts() (calls, tasks map[api.Refused]uint64) {
	some := map[api.Refused]uint64{{Reason: "QUEUE_FULL"}: 1}
	return some, some
}

func (all) TextPeers() textpeers.Counts { return textpeers.Counts{} }

// TestMetrics_Documentation_ListsAll: the table lists exactly the exported metrics.
func TestMetrics_Documentation_ListsAll(t *testing.T) {
	m := New(Build{})
	m.Watch(all{}, all{}, all{})
	m.WatchText(func() textport.Counters { return textport.Counters{} })
	m.WatchLink(func() Link { return Link{} })
	m.WatchSchedules(func() map[string]scheduler.Stats { return map[string]scheduler.Stats{"s": {Next: time.Now()}} }, 0)
	m.WatchBlobs(func() payloads.Counts { return payloads.Counts{} })
	m.WatchMemory(&account.Account{})
	m.WatchOutput(func() output.Stats { return output.Stats{} })
	m.HTTPRequest("GET /v1/tasks", 200, time.Second)
	m.WatchCluster(Cluster{
		Sharing:     func() dispatch.Sharing { return dispatch.Sharing{Held: []task.Journal{{ID: 1, Epoch: 1}}} },
		Connections: func() (busy, idle int, waited time.Duration) { return 0, 0, 0 },
	})
	if _, err := m.Store(memory.New()).Get(t.Context(), "x"); err != nil {
		t.Fatal(err)
	}
	families, err := m.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	var exported []string
	for _, f := range families {
		if name := f.GetName(); regexp.MustCompile("^reparto_").MatchString(name) {
			exported = append(exported, name)
		}
	}
	raw, err := os.ReadFile("../../../docs/reference/metrics.md")
	if err != nil {
		t.Fatal(err)
	}
	var documented []string
	for _, row := range regexp.MustCompile("(?m)^\\| `(reparto_[a-z_]+)` \\|").FindAllStringSubmatch(string(raw), -1) {
		if !strings.HasPrefix(row[1], "reparto_outbox_") { // another program has these
			documented = append(documented, row[1])
		}
	}
	slices.Sort(documented)
	if !slices.Equal(exported, documented) {
		t.Errorf("exported are\n%v\ndocumented\n%v", exported, documented)
	}
}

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
