package sim

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"reparto/internal/core/task"
)

// This file says how late a task may be while no fault is injected. Most simulated balancers have far less memory than
// a real one. So they leave many waiting tasks in the store, and load only a few at a time, which delays those tasks.

const (
	// startsWithin is the longest that a runnable task may wait while a worker has a free slot, given a fast store.
	startsWithin = 3 * time.Second
	// endsWithin is how long a task may stay unfinished after its deadline or its parent's end, if the store is quick.
	endsWithin = 5 * time.Second

	// callsOfAWake is how many round trips to the store it takes to resume a workflow that was evicted from memory.
	callsOfAWake = 20
	// callsOfAPage is how many round trips to the store it takes to load one batch of tasks into memory: a read and a
	// write, each of which may first wait for an earlier request.
	callsOfAPage = 4
)

// coldPage returns about how many waiting tasks a balancer loads from the store into memory with one read.
func (p *plan) coldPage() int {
	const most, warmPerTask, bytesPerTask = 1000, 32, 128 << 10
	byCount := cmp.Or(p.MaxWarm, most*warmPerTask) / warmPerTask
	byBytes := cmp.Or(p.MaxMemory, most*bytesPerTask) / bytesPerTask
	return max(min(byCount, byBytes, most), 1)
}

// wakeTime returns how much longer a task may wait before it counts as late, if the simulation has a slow disk.
func (p *plan) wakeTime() time.Duration {
	if !p.has(slowDisk) {
		return 0
	}
	return callsOfAWake * p.StoreLatency
}

// pagingTime estimates how much of a task's wait the balancer spent on loading other tasks from the store. It counts
// the tasks that were not in memory when the wait began, and were loaded during the wait. It returns 0 if t is nil or
// was in memory all the time.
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

// isLate reports whether task t has waited longer than `limit` plus two allowances. One allowance is for a slow disk.
// The other is for the time that the balancer spent on loading other tasks from the store before t; it is 0 if t is
// nil. If the task is on time only thanks to the second allowance, isLate increments a counter, so that the
// simulation's statistics show how often that allowance was needed.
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

// isTooLong reports whether a task has waited too long for its start. It allows no time for loading the task from the
// store, so use it only for tasks that the balancer has in memory.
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
