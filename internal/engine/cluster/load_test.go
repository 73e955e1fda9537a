package cluster

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/engine/dispatch"
)

func TestLoad_SeveralBalancers_AddsUp(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t1", "t2")
		b.enqueue(t, "t3")
		other := durable("t4")
		other.Function = "g"
		a.Enqueue(t.Context(), []dispatch.Enqueuing{{Task: other}})
		names := func(l dispatch.ClusterLoad) (names []string) {
			for _, f := range l.Functions {
				names = append(names, f.Name)
			}
			return names
		}

		l := b.c.Load(t.Context(), "", 10)
		if !slices.Equal(names(l), []string{"f", "g"}) || l.Functions[0].Queued != 3 || l.Totals.Queued != 4 || l.Missing != nil {
			t.Errorf("%+v", l)
		}
		if l = b.c.Load(t.Context(), "", 1); !slices.Equal(names(l), []string{"f"}) {
			t.Errorf("the first function: %+v", l)
		}
		if l = b.c.Load(t.Context(), "f", 10); !slices.Equal(names(l), []string{"g"}) {
			t.Errorf("after f: %+v", l)
		}

		a.hang()
		for _, wait := range []time.Duration{b.c.opt.AnswerLimit, 0} { // later, it is known to be silent
			began := time.Now()
			l = b.c.Load(t.Context(), "", 10)
			if l.Totals.Queued != 1 || !slices.Equal(l.Missing, []string{"balancer-1"}) || time.Since(began) != wait {
				t.Errorf("without an answer: %+v after %v, want it after %v", l, time.Since(began), wait)
			}
			time.Sleep(3 * time.Second)
		}
	})
}

// The question to the balancer that has died reaches the one that adopts its journal.
func TestLoad_BalancerDies_AdopterCountsOnce(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueue(t, "t1", "t2")
		b.enqueue(t, "t3")
		time.Sleep(20 * time.Second)
		a.kill()
		if l := b.c.Load(t.Context(), "", 10); l.Totals.Queued != 3 || l.Functions[0].Queued != 3 || l.Missing != nil {
			t.Errorf("%+v, want the 3 tasks of the adopter", l)
		}
	})
}
