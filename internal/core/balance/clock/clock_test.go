package clock

import (
	"math"
	"testing"
	"time"

	"reparto/internal/core/task"
)

var start = time.Unix(1_800_000_000, 0)

func TestPlusAndTimes_Saturate(t *testing.T) {
	const most, least = math.MaxInt64, math.MinInt64
	for _, c := range [][3]int64{{1, 2, 3}, {most, 1, most}, {most, most, most}, {least, -1, least}, {least, least, least}, {most, least, -1}, {least, 0, least}} {
		if got := Plus(c[0], c[1]); got != c[2] {
			t.Errorf("%d + %d = %d", c[0], c[1], got)
		}
	}
	for _, c := range []struct {
		d    time.Duration
		by   float64
		want time.Duration
	}{{3, 2, 6}, {most, 1, most}, {most, 2, most}, {1 << 62, 1.5, 3 << 61}, {1 << 62, 2, most}, {most, 0, 0}} {
		if got := Times(c.d, c.by); got != c.want {
			t.Errorf("%d * %v = %d, want %d", c.d, c.by, got, c.want)
		}
	}
}

func TestWall_SeveralSteps_ConvertsBothWays(t *testing.T) {
	var w Wall
	at := func(d time.Duration) time.Time { return start.Add(d) }
	w.Step(at(time.Hour), 8*24*time.Hour)
	w.Step(at(2*time.Hour), -10*24*time.Hour)
	const behind = -2 * 24 * time.Hour
	for lived, want := range map[time.Duration]time.Duration{
		-time.Hour:       -time.Hour,
		time.Hour - 1:    time.Hour - 1,
		time.Hour:        time.Hour + 8*24*time.Hour,
		2*time.Hour - 1:  2*time.Hour - 1 + 8*24*time.Hour,
		2 * time.Hour:    2*time.Hour + behind,
		49 * time.Hour:   49*time.Hour + behind,
		1000 * time.Hour: 1000*time.Hour + behind,
	} {
		if got := w.At(at(lived)); !got.Equal(at(want)) {
			t.Errorf("after %v it showed %v, want %v", lived, got, at(want))
		}
	}
	now := at(50 * time.Hour)
	for _, lived := range []time.Duration{time.Hour, 2*time.Hour - 1, 2 * time.Hour, 49 * time.Hour} {
		if got := w.FactTime(now, w.At(at(lived))); !got.Equal(at(lived)) {
			t.Errorf("%v came back as %v", at(lived), got)
		}
	}
	// A time that the wall clock showed twice means the later moment; for one that it
	// never showed, the last step applies.
	if got := w.FactTime(now, at(time.Hour/2)); !got.Equal(at(time.Hour/2 - behind)) {
		t.Errorf("%v is not the later of two moments", got)
	}
	if got := w.FactTime(now, at(24*time.Hour)); !got.Equal(at(24*time.Hour - behind)) {
		t.Errorf("a time that was not shown counts as %v", got)
	}
	for i := range 3 * maxWallSteps {
		w.Step(now.Add(time.Duration(i)), math.MaxInt64/2)
	}
	if len(w.steps) > maxWallSteps || w.Ahead() != math.MaxInt64 {
		t.Errorf("%d steps are remembered, the last of %v", len(w.steps), w.Ahead())
	}
}

func TestLapsed_RetentionPassed_IsTrue(t *testing.T) {
	var s Wall
	day := 24 * time.Hour
	r := func(finished, forget time.Duration) *task.Record {
		return &task.Record{Finished: start.Add(finished), ForgetAt: start.Add(forget)}
	}
	old := r(-time.Hour, day-time.Hour)
	s.Step(start, 8*day)
	late := r(8*day+time.Hour, 9*day+time.Hour)
	for _, c := range []struct {
		name string
		r    *task.Record
		at   time.Duration
	}{{"finished before the step", old, day - time.Hour}, {"finished after the step", late, day + time.Hour}} {
		for _, d := range []time.Duration{-1, 0} {
			now := start.Add(c.at + d)
			if lapsed, known := s.Lapsed(now, c.r); lapsed != (d == 0) || !known {
				t.Errorf("%s: lapsed %v, known %v after %v", c.name, lapsed, known, c.at+d)
			}
			if d == 0 && c.r.ForgetAt.After(s.Forgettable(now)) {
				t.Errorf("%s: not forgettable when it has lapsed", c.name)
			}
		}
	}
	old.Finished = time.Time{} // missing, as in the index of a store
	for at, want := range map[time.Duration][2]bool{-7*day - 2*time.Hour: {false, true}, 0: {false, false}, day: {true, true}} {
		if lapsed, known := s.Lapsed(start.Add(at), old); [2]bool{lapsed, known} != want {
			t.Errorf("after %v, without the time of the end: lapsed %v, known %v, want %v", at, lapsed, known, want)
		}
	}
}
