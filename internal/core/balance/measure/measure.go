// Package measure counts what happens to the tasks of each function, for listings and metrics.
package measure

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Measure holds the counts of one function since the balancer started, or the common
// counts of all functions without a Measure of their own.
type Measure struct {
	Function string // empty for the common counts
	// Present numbers of tasks. Scheduled leaves out Waiting, those that wait for other tasks.
	Queued, Scheduled, Waiting, Running int
	OldestAge                           time.Duration // of the queued tasks; 0 in the common counts
	// As in FunctionInfo; 0 in the common counts.
	Keys, Limited int
	Totals        Totals
	// Dispatch measures from when a task may run until it is assigned to a worker, and
	// Run from then until the worker's answer. Nil if there is no measurement.
	Dispatch, Run *Histogram
	// Demand is how many slots the tasks could occupy now, or have occupied recently if that is more; 0
	// in the common counts.
	Demand int
	busy   busyTime
}

// Dispatched records how long a task has waited for a worker.
func (m *Measure) Dispatched(now time.Time, waited time.Duration) {
	if m.Dispatch == nil {
		m.Dispatch = &Histogram{}
	}
	m.Dispatch.Add(now, waited)
}

// Answered records how long an attempt took. If it was for another balancer, that one counts the demand.
func (m *Measure) Answered(now time.Time, took time.Duration, foreign bool) {
	if m.Run == nil {
		m.Run = &Histogram{}
	}
	m.Run.Add(now, took)
	if !foreign {
		m.busy.add(now, took)
	}
}

// Snapshot returns a copy that shares no memory with m. Its Demand is the recent use of slots.
func (m *Measure) Snapshot(now time.Time) Measure {
	c := *m
	c.Dispatch = m.Dispatch.copied()
	c.Run = m.Run.copied()
	c.Demand = c.busy.slots(now)
	return c
}

// Table holds the Measures of all functions. They outlast their functions, which are dropped when they are
// not in use, because a counter must not decrease.
type Table struct {
	// All are the totals of all functions.
	All Totals
	// Common is the Measure of the functions without one of their own. Its Totals are not kept: they are
	// All, less those of the others.
	Common Measure

	own []*Measure // their Totals lack those of the functions' present lives
}

// Own returns the Measures of single functions, in any order.
func (t *Table) Own() []*Measure { return t.own }

// For returns the Measure of a function that comes into use: its own, or the common one if so many others have
// their own. To make room, it merges that of a function that is not in use into the common one.
//
// A function with a reserved name, which a stored task may have, always gets the common one: its name could be
// the label of the common counts in a metric.
func (t *Table) For(function string, most int, inUse func(function string) bool) *Measure {
	if task.ReservedFunction(function) {
		return &t.Common
	}
	if i := slices.IndexFunc(t.own, func(m *Measure) bool { return m.Function == function }); i >= 0 {
		return t.own[i]
	}
	if len(t.own) >= most {
		i := slices.IndexFunc(t.own, func(m *Measure) bool { return !inUse(m.Function) })
		if i < 0 {
			return &t.Common
		}
		t.Common.Dispatch = t.Common.Dispatch.merged(t.own[i].Dispatch)
		t.Common.Run = t.Common.Run.merged(t.own[i].Run)
		t.own = slices.Delete(t.own, i, i+1)
	}
	m := &Measure{Function: function}
	t.own = append(t.own, m)
	return m
}
