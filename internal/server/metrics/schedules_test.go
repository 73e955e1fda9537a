package metrics

import (
	"fmt"
	"testing"
	"time"

	"reparto/internal/core/schedule"
	"reparto/internal/engine/scheduler"
)

// scheduleSeries returns the values of all series of schedules, by name and labels.
func scheduleSeries(t *testing.T, m *Metrics) map[string]float64 {
	t.Helper()
	families, err := m.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	series := map[string]float64{}
	for _, f := range families {
		for _, s := range f.GetMetric() {
			name := f.GetName()
			for _, l := range s.GetLabel() {
				if name += " " + l.GetValue(); l.GetName() == "schedule" {
					series[name] = s.GetCounter().GetValue() + s.GetGauge().GetValue()
				}
			}
		}
	}
	return series
}

func TestWatchSchedules_TenThousand_ShareTheSeriesBeyondTheLimit(t *testing.T) {
	all := map[string]scheduler.Stats{}
	put := func(id string, runs, next int64) {
		s := scheduler.Stats{Next: time.Unix(next, 0), Paused: next == 7}
		s.Runs[schedule.Enqueued] = runs
		all[id] = s
	}
	for i := range 10_000 {
		put(fmt.Sprintf("s%05d", i), 1, 1000)
	}
	m := New(Build{})
	m.WatchSchedules(func() map[string]scheduler.Stats { return all }, 2)
	want := func(series map[string]float64) {
		t.Helper()
		got := scheduleSeries(t, m)
		for name, value := range series {
			if got["reparto_schedule_"+name] != value {
				t.Errorf("%s is %v, want %v", name, got["reparto_schedule_"+name], value)
			}
		}
		if len(got) != 3*9 {
			t.Errorf("%d series, want 9 for each of two schedules and for the others", len(got))
		}
	}
	want(map[string]float64{"runs_total s00001": 1, "runs_total _other": 9998})

	put("a", 5, 7) // sorts first, and takes no place of another
	put("_other", 1, 1000)
	delete(all, "s09999")
	want(map[string]float64{"runs_total s00001": 1, "runs_total _other": 10_004, "next_timestamp_seconds _other": 7, "paused _other": 1})

	delete(all, "s00000")
	want(map[string]float64{"runs_total a": 5, "runs_total _other": 10_004, "next_timestamp_seconds _other": 1000})
}
