package sim

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// This file says how late a task may be without a fault. Most plans have far less memory than any real balancer, so
// their pages of cold tasks are tiny, and each page takes several calls of the store.

const (
	// startsWithin is how long a task that may run can wait beside a free slot, if the store is quick.
	startsWithin = 3 * time.Second
	// endsWithin is how long a task may then outlast its deadline or its parent.
	endsWithin = 5 * time.Second

	// callsOfAWake is how many calls in a row it takes to wake one dormant run.
	callsOfAWake = 20
	// callsOfAPage are a read and a write, each of which may wait for the one before it.
	callsOfAPage = 4
)

// coldPage returns about how many cold tasks a balancer brings back at once.
func (p *plan) coldPage() int {
	const most, warmPerTask, bytesPerTask = 1000, 32, 128 << 10
	byCount := cmp.Or(p.MaxWarm, most*warmPerTask) / warmPerTask
	byBytes := cmp.Or(p.MaxMemory, most*bytesPerTask) / bytesPerTask
	return max(min(byCount, byBytes, most), 1)
}

// wakeTime is what a slow disk adds to each limit on time.
func (p *plan) wakeTime() time.Duration {
	if !p.has(slowDisk) {
		return 0
	}
	return callsOfAWake * p.StoreLatency
}

// pagingTime returns how long the pages take that are ahead of a cold task: those of the tasks that were cold when
// its wait began, and have come back during it. It is 0 for a task that stays warm, and for nil.
func (f *findings) pagingTime(t *storedTask, wait span) time.Duration {
	if t == nil || !slices.ContainsFunc(t.mayBe(func(v *version) bool { return v.cold }), wait.overlaps) {
		return 0
	}
	ahead := 0
	for _, other := range f.history.storedInOrder {
		for i, v := range other.versions {
			wasCold := v.cold && v.from <= wait.from
			if other != t && wasCold && wait.has(other.lasts(i)) {
				ahead++
			}
		}
	}
	return time.Duration(ahead/f.plan.coldPage()*callsOfAPage) * f.plan.StoreLatency
}

// isLate reports whether a task, which may be nil, has waited for longer than a limit and the store allow. It counts
// the waits that only the pages excuse.
func (f *findings) isLate(t *storedTask, wait span, limit time.Duration) bool {
	beyond := wait.length() - limit - f.plan.wakeTime()
	if beyond <= 0 {
		return false
	}
	if beyond > f.pagingTime(t, wait) {
		return true
	}
	f.history.counts["exception: a cold task waits for the pages before it"]++
	return false
}

// isTooLong is isLate for a start that needs no page.
func (f *findings) isTooLong(idle span) bool { return f.isLate(nil, idle, startsWithin) }

func TestIsLate_BehindFiftyColdTasks_DependsOnPageAndLatency(t *testing.T) {
	const slow = 20 * time.Millisecond
	wait := span{time.Second, 6 * time.Second}
	for name, c := range map[string]struct {
		plan       plan
		cold, late bool
	}{
		"tiny account":       {plan{MaxMemory: 64 << 10, StoreLatency: slow}, true, false},
		"few warm tasks":     {plan{MaxWarm: 24, StoreLatency: slow}, true, false},
		"least real account": {plan{MaxMemory: 16 << 20, StoreLatency: slow}, true, true},
		"quick store":        {plan{MaxWarm: 24, StoreLatency: time.Millisecond}, true, true},
		"warm task":          {plan{MaxWarm: 24, StoreLatency: slow}, false, true},
	} {
		f := newFindings(&c.plan, newHistory())
		for range 50 {
			read := []*version{{cold: true}, {span: span{from: 2 * time.Second}, state: task.Running}}
			f.history.storedInOrder = append(f.history.storedInOrder, &storedTask{versions: read})
		}
		late := f.isLate(&storedTask{versions: []*version{{cold: c.cold}}}, wait, startsWithin)
		if late != c.late {
			t.Errorf("%s: late is %t", name, late)
		}
	}
}
