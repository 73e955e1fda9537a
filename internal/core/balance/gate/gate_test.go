package gate

import (
	"math/rand/v2"
	"testing"
	"time"

	"reparto/internal/core/task"
)

var start = time.Unix(1_000_000, 0)

// tenASecond has a burst of 3.
var tenASecond = NewRule(0, task.Rate{Count: 10, Per: time.Second, Burst: 3})

func TestGate_RandomDemand_StaysWithinItsRate(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var timers Timers[int]
	gates, starts := []*Gate{{}, {}, {}}, make([][]time.Time, 3)
	now := start
	for taker := uint32(1); taker < 5000; taker++ {
		now = now.Add(time.Duration(rng.IntN(30)) * time.Millisecond)
		for i, due := timers.Due(now); due; i, due = timers.Due(now) {
			timers.Update(now, gates[i], &tenASecond, i)
		}
		i := rng.IntN(len(gates))
		if closed := gates[i].Closed(&tenASecond); closed != (gates[i].TokenIn(now, &tenASecond, 0) > 0) {
			t.Fatalf("the gate %+v is closed: %t", gates[i], closed)
		} else if !closed {
			timers.TakeToken(now, gates[i], &tenASecond, i, taker)
			starts[i] = append(starts[i], now)
		}
		if err := timers.Check(gates); err != nil {
			t.Fatal(err)
		}
	}
	for _, all := range starts {
		for i := 13; i < len(all); i++ {
			if all[i].Sub(all[i-13]) <= time.Second {
				t.Fatalf("14 attempts began within a second, up to %v", all[i].Sub(start))
			}
		}
		if least := int(now.Sub(start).Seconds() * 9); len(all) < least {
			t.Errorf("%d attempts began, want at least %d", len(all), least)
		}
	}
}

func TestRefundToken_OnlyForTheLastTaker(t *testing.T) {
	var timers Timers[int]
	var g Gate
	for taker := range uint32(3) {
		timers.TakeToken(start, &g, &tenASecond, 0, taker+1)
	}
	timers.RefundToken(start, &g, &tenASecond, 0, 2)
	if !g.Closed(&tenASecond) {
		t.Error("an earlier token was refunded")
	}
	timers.RefundToken(start, &g, &tenASecond, 0, 3)
	if g.Closed(&tenASecond) {
		t.Error("the last token was not refunded")
	}
}

func TestGate_MaxRunning_ClosesUntilAnAttemptEnds(t *testing.T) {
	var g Gate
	r := NewRule(2, task.Rate{})
	g.Begin()
	g.Begin()
	if !g.Closed(&r) || g.Excess(&r, 1) != 2 || g.Room(start, &r, time.Second) != 0 {
		t.Errorf("a full gate is %+v", g)
	}
	g.End()
	if g.Closed(&r) || g.Room(start, &r, time.Second) != 1 {
		t.Errorf("a gate with room is %+v", g)
	}
}

func TestCheck_GateWithoutTokenOrTimer_IsNoticed(t *testing.T) {
	var timers Timers[int]
	if timers.Check([]*Gate{{throttled: true}}) == nil {
		t.Error("Check saw nothing")
	}
}
