package main

import (
	"context"
	"errors"
	"io"
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestArrivals_Seed_DecidesThem(t *testing.T) {
	d := day{load: 2}
	times := d.arrivals(1, time.Hour)
	if !slices.Equal(times, d.arrivals(1, time.Hour)) || slices.Equal(times, d.arrivals(2, time.Hour)) {
		t.Error("want equal arrivals for equal seeds only")
	}
	if rate := float64(len(times)) / 3600; math.Abs(rate-4) > 0.1 {
		t.Errorf("%.2f calls a second, want 4", rate)
	}
}

func TestPossible_Bursts_CountsWhatEndsInTime(t *testing.T) {
	burst := func(at time.Duration) []time.Duration { return slices.Repeat([]time.Duration{at}, 100) }
	for name, c := range map[string]struct {
		fault    fault
		arrivals []time.Duration
		want     int
	}{
		"few calls":              {noFault, burst(0)[:5], 5},
		"seven for each worker":  {noFault, burst(0), 28},
		"one fails":              {failsAtOnce, burst(0), 21},
		"one hangs":              {hangs, burst(0), 21},
		"one is slow":            {isSlow, burst(0), 100},
		"idle time is not saved": {noFault, append(burst(0), burst(time.Hour)...), 56},
		"drops take no time":     {noFault, append(burst(0), burst(callTime)...), 32},
	} {
		if got := (day{fault: c.fault}).possible(c.arrivals); got != c.want {
			t.Errorf("%s: %d, want %d", name, got, c.want)
		}
	}
}

func TestCountSuccesses_OneDevice_CountsOnlyResultsInTime(t *testing.T) {
	for f, want := range map[fault]int{noFault: 7 + 1, isSlow: 1 + 1, failsAtOnce: 0, hangs: 0} {
		synctest.Test(t, func(t *testing.T) {
			life, stop := context.WithTimeout(t.Context(), 2*time.Hour)
			defer stop()
			d := newDevices(life, config{Fault: f})[poolSize-1]
			arrivals := append(make([]time.Duration, 10), time.Hour)
			got, err := countSuccesses(t.Context(), arrivals, func(context.Context) (bool, error) {
				_, err := d.run("")
				return err == nil, nil
			})
			if got != want || err != nil {
				t.Errorf("fault %d: %d, %v; want %d", f, got, err, want)
			}
		})
	}
}

func TestCountSuccesses_CallBreaks_Fails(t *testing.T) {
	breaks := func(context.Context) (bool, error) { return false, io.EOF }
	if _, err := countSuccesses(t.Context(), []time.Duration{0, time.Hour}, breaks); !errors.Is(err, io.EOF) {
		t.Errorf("got %v, want the error of the call", err)
	}
}

func TestPostTo_Answers_OnlyAResultSucceeds(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		want   bool
	}{{200, poolResult, true}, {200, "", false}, {503, poolResult, false}} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			_, _ = io.WriteString(w, c.body)
		}))
		if got, err := (day{}).postTo(server.URL)(t.Context()); got != c.want || err != nil {
			t.Errorf("%+v: %v, %v", c, got, err)
		}
		server.Close()
	}
}

func TestCache_MoreKeysThanFit_DropsTheLeastRecentlyUsed(t *testing.T) {
	var c cache
	for i := range cacheSize {
		c.use(strconv.Itoa(i))
	}
	got := []bool{c.use("0"), c.use("new"), c.use("0"), c.use("2"), c.use("1")}
	if want := []bool{true, false, true, true, false}; !slices.Equal(got, want) {
		t.Errorf("the hits are %v, want %v", got, want)
	}
}

func TestMeasureHits_CacheOfAllKeysOrNone_CountsNoFirstCall(t *testing.T) {
	for remembers, want := range map[bool]float64{true: 1, false: 0} {
		var seen sync.Map
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			result := poolResult
			if _, had := seen.LoadOrStore(r.Header.Get(keyHeader), true); had && remembers {
				result = hitResult
			}
			_, _ = io.WriteString(w, result)
		}))
		got, err := day{}.measureHits(t.Context(), server.URL, make([]time.Duration, 2*cacheKeys), "system")
		if got["system"] != want || err != nil {
			t.Errorf("%v, %v; want %v", got, err, want)
		}
		server.Close()
	}
}

func TestAddRound_TrialsThatWait_RunSideBySide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		waits := func(ctx context.Context, _ *stage) (cells, error) {
			time.Sleep(time.Hour)
			return cells{"n": 1}, ctx.Err()
		}
		two := []trial{waits, waits}
		var r results
		err := r.addRound(t.Context(), table{waits: time.Hour, rows: []row{{name: "a", trials: two}, {trials: two}}})
		if err != nil || r.lastRound != time.Hour || len(r.values[[2]string{"a", "n"}]) != 2 {
			t.Errorf("%+v, %v; want all values after one hour", r, err)
		}
	})
}
