package worker

import (
	"testing"
	"time"
)

func TestContact_Gap_HoldsStartsUntilALaterFrame(t *testing.T) {
	at := func(seconds int) time.Time { return time.Unix(int64(seconds), 0) }
	c := contact{interval: 5 * time.Second, heard: at(0)}
	for _, step := range []struct {
		second       int
		frame, start bool
	}{{9, false, true}, {9, true, true}, {19, false, false}, {20, true, false}, {24, true, false}, {26, false, false}, {26, true, true}} {
		if step.frame {
			c.read(at(step.second))
		}
		if got := c.allowsStart(at(step.second)); got != step.start {
			t.Errorf("%+v: a start is allowed: %v", step, got)
		}
	}
}

func TestContact_SeveralGaps_OnlyTheLatestProbeEndsTheDoubt(t *testing.T) {
	const interval = 5 * time.Second
	var p pool
	var probes []uint64
	now := time.Unix(0, 0)
	p.beginContact(interval, now)
	for _, gaps := range []int{2, 1, 3} {
		for range gaps {
			now = now.Add(2 * interval)
			probes = append(probes, p.frameRead(now))
		}
		for i, probe := range probes {
			if further := p.frameRead(now); further != 0 {
				t.Fatalf("a frame without a gap asks for the probe %d", further)
			}
			p.probeReturned(probe)
			isLatest := i == len(probes)-1
			if got := p.contact.allowsStart(now); got != isLatest {
				t.Errorf("after the answer to probe %d of %v, a start is allowed: %v", i+1, probes, got)
			}
		}
	}
}
