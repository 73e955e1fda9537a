package server

import (
	"testing"
	"testing/synctest"
	"time"

	"reparto/internal/engine/problem"
)

func TestStarvation_OnlyLateBesideManyHandlers_IsAProblemForAMinute(t *testing.T) {
	for _, c := range []struct {
		handlers, problems int
		woken, delay       time.Duration
	}{
		{handlers: 512, delay: time.Second, problems: 1},
		{handlers: 512, woken: time.Second, problems: 1},
		{handlers: 512, delay: time.Millisecond},
		{handlers: 16, delay: time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			var board problem.Board
			starvation{&board, func() int { return c.handlers }, func() { time.Sleep(c.delay) }}.check(c.woken)
			atOnce, _ := board.List()
			time.Sleep(time.Minute)
			if later, _ := board.List(); len(atOnce) != c.problems || len(later) > 0 {
				t.Errorf("%+v: the problems are %+v, and a minute later %+v", c, atOnce, later)
			}
		})
	}
}
