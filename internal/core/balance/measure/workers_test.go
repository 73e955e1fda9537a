package measure

import (
	"testing"
	"time"
)

func TestRounds_EndByTimeAndCount(t *testing.T) {
	for _, c := range []struct {
		name string
		gap  time.Duration
		want int64 // after 100 attempts at two workers
	}{
		{"quick tasks wait for the time", 500 * time.Millisecond, 30 + 10},
		{"rare tasks wait for the count", time.Minute, 16 + 4},
	} {
		var rounds Rounds
		var busy, idle RecentWork
		for i := range 100 {
			rounds.Add(noon.Add(time.Duration(i)*c.gap), 2)
			if i == 0 {
				idle.Add(&rounds, Work{Attempts: 1})
			} else {
				busy.Add(&rounds, Work{Attempts: 1})
			}
		}
		if all, b, i := rounds.Attempts(), busy.Sum(&rounds), idle.Sum(&rounds); all != c.want || int64(b.Attempts) != all || i != (Work{}) {
			t.Errorf("%s: %d are recent, want %d; the workers have %+v and %+v", c.name, all, c.want, b, i)
		}
	}
}

func TestMedian_Worker_StandsOutOnlyWithEvidence(t *testing.T) {
	runs := func(n uint32, each time.Duration) Work {
		return Work{Attempts: n, Timed: n, Ran: time.Duration(n) * each}
	}
	usual := runs(10, time.Second)
	for name, c := range map[string]struct {
		other, worker Work
		slow, errs    bool
	}{
		"twice the time":       {other: usual, worker: runs(10, 2*time.Second)},
		"four times":           {other: usual, worker: runs(2, 4*time.Second), slow: true},
		"one long task":        {other: usual, worker: runs(1, 4*time.Second)},
		"one very long task":   {other: usual, worker: runs(1, 10*time.Second), slow: true},
		"a longer network":     {other: runs(1000, time.Millisecond), worker: runs(1000, 8*time.Millisecond)},
		"two errors":           {other: usual, worker: Work{Attempts: 2, Errors: 2}},
		"three errors":         {other: usual, worker: Work{Attempts: 10, Errors: 3}, errs: true},
		"rare errors":          {other: usual, worker: Work{Attempts: 100, Errors: 9}},
		"all have some errors": {other: Work{Attempts: 10, Errors: 3}, worker: Work{Attempts: 10, Errors: 6}},
	} {
		median := MedianOf([]Work{c.worker, c.other, {}})
		if slow, errs := median.IsSlow(c.worker), median.ErrsOften(c.worker); slow != c.slow || errs != c.errs {
			t.Errorf("%s: slow: %v, errs often: %v", name, slow, errs)
		}
		if median.IsSlow(c.other) || median.ErrsOften(c.other) {
			t.Errorf("%s: the other worker stands out", name)
		}
	}
}

func TestCallRates_OutcomesBeginAtDifferentTimes_HaveOneWindow(t *testing.T) {
	var r CallRates
	for i := range 40 {
		r.Add(noon.Add(time.Duration(i)*time.Second), CallSucceeded)
	}
	now := noon.Add(40 * time.Second)
	r.Add(now, CallTimedOut)
	if got := r.PerSecond(now); got != [CallOutcomes]float64{CallSucceeded: 1, CallTimedOut: 1.0 / 40} {
		t.Errorf("got %v", got)
	}
	if got := r.PerSecond(now.Add(70 * time.Second)); got != [CallOutcomes]float64{} {
		t.Errorf("70 s later: %v", got)
	}
}
