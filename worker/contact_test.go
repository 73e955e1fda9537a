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
