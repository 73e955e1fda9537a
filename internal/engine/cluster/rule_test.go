package cluster

import (
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

var start = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

// fleet is a simulation of balancers, as one of them sees them.
type fleet struct {
	rule     adoptionRule
	now      time.Time
	journals []task.JournalInfo
}

// newFleet returns balancers a, b, … with as many journals as given. The first one
// observes.
func newFleet(held ...int) *fleet {
	f := &fleet{rule: newAdoptionRule(15 * time.Second), now: start}
	for i, n := range held {
		for range n {
			f.journals = append(f.journals, task.JournalInfo{
				Journal: task.Journal{ID: uint32(len(f.journals) + 1), Epoch: 1}, Holder: string(rune('a' + i)), Connected: true, Mine: i == 0,
			})
		}
	}
	return f
}

// run lets time pass in steps of a beat, in which all balancers beat except the silent
// ones. It returns after how long the first journals are adopted, and which; or nil.
func (f *fleet) run(d time.Duration, silent ...string) (after time.Duration, adopted []uint32) {
	began := f.now
	for end := f.now.Add(d); f.now.Before(end); {
		for i := range f.journals {
			if !slices.Contains(silent, f.journals[i].Holder) {
				f.journals[i].Beat++
			}
		}
		adopt, next := f.rule.observe(f.now, f.journals)
		for _, j := range adopt {
			adopted = append(adopted, j.ID)
		}
		if len(adopted) > 0 {
			return f.now.Sub(began), adopted
		}
		step := 2 * time.Second
		if !next.IsZero() {
			step = min(step, next.Sub(f.now))
		}
		f.now = f.now.Add(step)
	}
	return 0, nil
}

func (f *fleet) disconnect(holder string) {
	for i := range f.journals {
		if f.journals[i].Holder == holder {
			f.journals[i].Connected = false
		}
	}
}

func TestAdoptionRule_HolderFallsSilent_IsAdoptedInTime(t *testing.T) {
	for name, c := range map[string]struct {
		held    []int
		prepare func(*fleet)
		after   time.Duration
		adopted []uint32
	}{
		"all beat":                       {[]int{1, 1}, func(f *fleet) { f.journals[1].Holder = "live" }, 0, nil},
		"its session has ended":          {[]int{1, 1}, func(f *fleet) { f.disconnect("b") }, 1750 * time.Millisecond, []uint32{2}}, // 3.75 s after its last beat
		"its session remains":            {[]int{1, 1}, func(*fleet) {}, 13 * time.Second, []uint32{2}},
		"it held two":                    {[]int{1, 2}, func(f *fleet) { f.disconnect("b") }, 1750 * time.Millisecond, []uint32{2, 3}},
		"another one has fewer journals": {[]int{2, 1, 1}, func(f *fleet) { f.disconnect("b") }, 3750 * time.Millisecond, []uint32{3}},
		"the store did not answer":       {[]int{1, 1}, func(f *fleet) { f.disconnect("b"); f.rule.interrupted() }, 15 * time.Second, []uint32{2}},
		"the server broke all sessions": {[]int{1, 1}, func(f *fleet) {
			f.disconnect("b")
			for i := range f.journals {
				f.journals[i].Session = "another"
			}
		}, 15 * time.Second, []uint32{2}},
		"this process was suspended": {[]int{1, 1}, func(f *fleet) { f.disconnect("b"); f.now = f.now.Add(time.Minute) }, 15 * time.Second, []uint32{2}},
		"it was given back":          {[]int{1, 1}, func(f *fleet) { f.disconnect("b"); f.journals[1].Holder = "" }, 0, []uint32{2}},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(c.held...)
			if _, adopted := f.run(20 * time.Second); adopted != nil {
				t.Fatalf("while all beat, %v are adopted", adopted)
			}
			c.prepare(f)
			if after, adopted := f.run(time.Minute, "b"); after != c.after || !slices.Equal(adopted, c.adopted) {
				t.Errorf("%v are adopted after %v, want %v after %v", adopted, after, c.adopted, c.after)
			}
		})
	}
}

// A balancer that has just started can't know for how long the others have been silent.
func TestAdoptionRule_JustStarted_WaitsForALease(t *testing.T) {
	f := newFleet(1, 1)
	f.disconnect("b")
	if after, adopted := f.run(time.Minute, "b"); after != 15*time.Second || adopted == nil {
		t.Errorf("%v are adopted after %v, want one after 15s", adopted, after)
	}
}

func TestAdoptionRule_JustStartedAndHasSeenABeat_WaitsOnlyAfterAFailure(t *testing.T) {
	for failure, want := range map[bool]time.Duration{false: 1750 * time.Millisecond, true: 11 * time.Second} {
		f := newFleet(1, 1)
		if failure {
			f.run(2 * time.Second)
			f.rule.interrupted()
		}
		f.run(4 * time.Second)
		f.disconnect("b")
		if after, adopted := f.run(time.Minute, "b"); after != want || adopted == nil {
			t.Errorf("failure %v: %v are adopted after %v, want one after %v", failure, adopted, after, want)
		}
	}
}

// Of several balancers with equally many journals, one adopts first.
func TestAdoptionRule_SeveralLiveBalancers_TakeTurns(t *testing.T) {
	turns := map[int]bool{}
	for i := range 3 {
		f := newFleet(1, 1, 1)
		f.run(4 * time.Second)
		for k := range f.journals {
			f.journals[k].Mine = k == i
		}
		turns[f.rule.turn(f.now, f.journals)] = true
	}
	if len(turns) != 3 {
		t.Errorf("the turns are %v, want three different ones", turns)
	}
}
