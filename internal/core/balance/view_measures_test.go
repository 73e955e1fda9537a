package balance

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/balance/measure"
)

func sum(h *measure.Histogram) (n uint64) {
	if h == nil {
		return 0
	}
	for _, c := range h.Counts {
		n += c
	}
	return n
}

// TestMeasures_FunctionsComeAndGo_CountsNeverDecrease verifies that counts never decrease, that their sums are right, and that
// the number of names is limited while functions come and go.
func TestMeasures_FunctionsComeAndGo_CountsNeverDecrease(t *testing.T) {
	s := New(Options{MaxMeasured: 3})
	now := time.Unix(1_000_000_000, 0)
	rng := rand.New(rand.NewPCG(3, 4))
	var ses *Session
	join := func() { // a worker for two functions; the previous two are dropped once they have no tasks
		if ses != nil {
			s.Leave(now, disconnected(now, ses))
		}
		first := 'a' + rune(rng.IntN(5))
		ses = s.Join(now, Registration{WorkerID: "w", SessionID: "s", Functions: []string{string(first), string(first + 1)}, Slots: 2})
	}
	before, submitted, answered := map[string]measure.Totals{}, int64(0), uint64(0)
	for step := range 5000 {
		now = now.Add(time.Duration(rng.IntN(50)) * time.Millisecond)
		if step%50 == 0 {
			join()
		}
		name := string('a' + rune(rng.IntN(6)))
		k := newTask(fmt.Sprint("t", submitted), 1)
		k.Function, k.Deadline = name, now.Add(time.Second)
		ref, _, err := s.Submit(now, k)
		if err != nil {
			t.Fatal(err)
		}
		submitted++
		for _, e := range slices.Clone(s.Take()) {
			if e.Kind != Assign {
				continue
			}
			// Answers that are not needed are not measured.
			if a := s.assignments.find(ses, e.Token); a != nil && a.entry != nil && a.entry.current == a && rng.IntN(5) > 0 {
				s.Result(now.Add(time.Millisecond), ses, &Result{Token: e.Token})
				answered++
			}
		}
		if rng.IntN(2) == 0 {
			s.Abandon(now, ref, "x")
		}
		s.Tick(now)
		list := s.Measures(now)
		if len(list) > 4 || list[len(list)-1].Function != "" {
			t.Fatalf("%d measures, the last is %q", len(list), list[len(list)-1].Function)
		}
		all, ran, these, queued := measure.Totals{}, uint64(0), map[string]measure.Totals{}, 0
		for _, m := range list {
			was, known := before[m.Function]
			if more := m.Totals.Submitted - was.Submitted; known && m.Function == name && more != 1 || known && m.Function != "" && m.Function != name && more != 0 {
				t.Fatalf("%q went from %+v to %+v when %q was submitted", m.Function, was, m.Totals, name)
			}
			if m.Totals.Submitted < was.Submitted || m.Totals.Cancelled < was.Cancelled || m.Totals.Succeeded < was.Succeeded || m.Queued < 0 || m.Running < 0 {
				t.Fatalf("%q went back from %+v to %+v", m.Function, was, m)
			}
			all, these[m.Function] = all.Plus(m.Totals, 1), m.Totals
			ran, queued = ran+sum(m.Run), queued+m.Queued
		}
		if all.Submitted != submitted || ran != answered || queued != s.Counts().Queued {
			t.Fatalf("%+v in all, %d answered, %d queued; want %d, %d, %d", all, ran, queued, submitted, answered, s.Counts().Queued)
		}
		before = these
	}
}
