package balance_test

import (
	"math"
	"slices"
	"testing"
)

// stalledBatch returns four workers, and a batch whose calls need this share of their timeout of 10 s. All workers
// stall once.
func stalledBatch(slots int, share, stall float64) pool {
	p := poolOf(slots, uniformTime, callers{batch: int(share*40) * slots, loop: true, timeout: 10})
	p.seconds, p.trouble = 200, trouble{slowdown: math.Inf(1), from: 30, to: 30 + stall}
	return p
}

func TestOverload_OneStallWithinTheTimeLimit_ChangesNothing(t *testing.T) {
	for _, slots := range []int{1, 8} {
		for _, share := range []float64{0.6, 0.85} {
			for _, stall := range []float64{5, 8} {
				p := stalledBatch(slots, share, stall)
				on, off := p.run(t, 0), p.with(withoutRules).run(t, 0)
				if got := off.tallies[0]; got.sent-got.succeeded < 8 {
					t.Errorf("%d slots, share %v, stall %v: too few calls time out for this test", slots, share, stall)
				}
				if !slices.Equal(on.starts, off.starts) || len(on.troubles) > 0 {
					t.Errorf("%d slots, share %v, stall %v: the order has changed, or %+v", slots, share, stall, on.troubles)
				}
			}
		}
	}
}

func TestOverload_LongStall_EndsOnceTheBatchHasCaughtUp(t *testing.T) {
	for _, slots := range []int{1, 8} {
		for _, share := range []float64{0.6, 0.75, 0.85} {
			for _, stall := range []float64{15, 35} {
				p := stalledBatch(slots, share, stall).with(obeying)
				on, off := p.run(t, 0).tallies[0], p.with(withoutRules).run(t, 0).tallies[0]
				inFlight := p.callers[0].batch
				if lost, unavoidable := on.sent-on.succeeded, off.sent-off.succeeded; lost > unavoidable+2*inFlight {
					t.Errorf("%d slots, share %v, stall %v: %d calls timed out, and %d without the rule",
						slots, share, stall, lost, unavoidable)
				}
			}
		}
	}
}

func TestOverload_BacklogOfJobsBesideTheBatch_DoesNotProlongIt(t *testing.T) {
	p := stalledBatch(1, 0.6, 15).with(obeying)
	p.callers = append(p.callers, callers{batch: 300, job: true, priority: 5})
	on, off := p.run(t, 0).tallies[0], p.with(withoutRules).run(t, 0).tallies[0]
	if lost, unavoidable := on.sent-on.succeeded, off.sent-off.succeeded; lost > unavoidable+48 {
		t.Errorf("%d calls timed out, and %d without the rule", lost, unavoidable)
	}
}

// Below twice the capacity, fewer calls wait than finish in a time limit, so the overload seems to be over again and again.
func TestOverload_LastsAtAnyLoad_NearlyAllWorkIsUseful(t *testing.T) {
	for _, load := range []float64{1.2, 1.5, 1.8, 2, 3} {
		r := poolOf(1, fixedTime, callers{rate: 4 * load, timeout: 7.5}).runFor(t, 750)
		if r.useful(4) < 0.92 {
			t.Errorf("at %v times the capacity, %.3f of it was useful", load, r.useful(4))
		}
	}
}

func TestOverload_BesideABrokenWorker_TimeoutsInWavesCount(t *testing.T) {
	for _, load := range []float64{2, 4} {
		p := poolOf(4, fixedTime, callers{rate: 4 * load, timeout: 15, length: 4}).with(broken(1))
		if got := p.runFor(t, 1500).useful(12); got < 0.9 {
			t.Errorf("at %v times the capacity, %.2f of the other workers' time was useful", load, got)
		}
	}
}
