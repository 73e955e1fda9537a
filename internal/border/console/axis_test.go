package console

import (
	"math"
	"testing"
	"time"
)

func TestAxis_LongWait_LeavesMostRoomToWork(t *testing.T) {
	const day = 24 * time.Hour
	whole := stretch{0, 27*day + 2*time.Second}
	a := newAxis(whole, []stretch{{27*day + time.Second, whole.to}, {0, time.Second}, {0, time.Millisecond}})
	for at, want := range map[time.Duration]float64{0: 0, time.Second: 46.5, 27*day + time.Second: 53.5, whole.to: 100} {
		if got := a.x(at); math.Abs(got-want) > 0.01 || (a.at(got)-at).Abs() > time.Microsecond {
			t.Errorf("%v is at %.2f, which is %v; want %.2f", at, got, a.at(got), want)
		}
	}
	p := locale{Lang: "en"}
	if got := p.ticks(a); len(got) != 1 || got[0] != (tick{"50.00%", "27 d"}) {
		t.Error(got)
	}
}

func TestAxis_NoLongWaitBesideWork_IsLinear(t *testing.T) {
	shown := stretch{time.Minute, 2 * time.Minute}
	for name, work := range map[string][]stretch{
		"no work": nil, "work elsewhere": {{0, time.Second}, {time.Hour, 2 * time.Hour}}, "much work": {{0, 90 * time.Second}},
	} {
		if a := newAxis(shown, work); len(a.gaps) > 0 || math.Abs(a.x(75*time.Second)-25) > 0.01 {
			t.Errorf("%s: %+v", name, a)
		}
	}
}
