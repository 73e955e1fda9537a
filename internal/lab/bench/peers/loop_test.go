package main

import (
	"context"
	"encoding/json"
	"testing"
	"testing/synctest"
	"time"
)

// loop runs a client with a way that needs no network, inside synctest, and returns its
// report.
func loop(t *testing.T, c config, open func(resultFunc) way) (r report) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c.Kind = "test"
		ways[c.Kind] = func(_ context.Context, _ config, onResult resultFunc) (way, error) {
			w := open(onResult)
			w.close = func() {}
			return w, nil
		}
		defer delete(ways, c.Kind)
		var kinds []string
		err := runClient(t.Context(), c, func(kind string, v any) {
			kinds = append(kinds, kind)
			if raw, err := json.Marshal(v); kind == "report" && err == nil {
				_ = json.Unmarshal(raw, &r)
			}
		})
		if err != nil || len(kinds) != 1 || kinds[0] != "report" {
			t.Errorf("said %v, %v", kinds, err)
		}
	})
	return r
}

// near compares with a tolerance for the resolution of the histogram.
func near(us float64, d time.Duration) bool {
	want := float64(d.Microseconds())
	return us > want*0.99 && us < want*1.01
}

func TestClosedLoop_FixedTaskTime_MeasuresRate(t *testing.T) {
	const takes = 10 * time.Millisecond
	c := config{InFlight: 4, Size: 9, Warmup: 105 * time.Millisecond, Window: time.Second}
	for name, open := range map[string]func(resultFunc) way{
		"calls that block": func(resultFunc) way {
			return way{call: func(_ context.Context, _ int, payload []byte) ([]byte, error) {
				time.Sleep(takes)
				return payload, nil
			}}
		},
		"calls back": func(onResult resultFunc) way {
			return way{send: func(slot int, payload []byte) error {
				time.AfterFunc(takes, func() { onResult(slot, payload, nil) })
				return nil
			}}
		},
	} {
		if r := loop(t, c, open); r.Tasks != 400 || r.Rate != 400 || r.Lost != 0 || !near(r.P50, takes) || !near(r.P999, takes) {
			t.Errorf("%s: %+v", name, r)
		}
	}
}

func TestClosedLoop_LostTasks_AreDetected(t *testing.T) {
	r := loop(t, config{InFlight: 4, Size: 9, Window: time.Second}, func(onResult resultFunc) way {
		return way{send: func(slot int, payload []byte) error {
			if slot != 3 {
				time.AfterFunc(10*time.Millisecond, func() { onResult(slot, payload, nil) })
			}
			return nil
		}}
	})
	if r.Lost != 1 {
		t.Errorf("%+v", r)
	}
}
