package balance

import "reparto/internal/core/task"

// tally counts tasks that an Adoption has left in the store. As elsewhere, the scheduled ones include the
// dependents.
type tally struct{ queued, scheduled, dependents, bytes int }

func (t tally) tasks() int { return t.queued + t.scheduled }

func (t tally) plus(o tally, sign int) tally {
	return tally{
		max(t.queued+sign*o.queued, 0), max(t.scheduled+sign*o.scheduled, 0),
		max(t.dependents+sign*o.dependents, 0), max(t.bytes+sign*o.bytes, 0),
	}
}

// leftOutCounts has these tallies for listings, metrics and quotas. Each round counts anew, so an error
// from a repeated Adoption or a concurrent recall lasts until the next one at most.
type leftOutCounts struct {
	all                 tally
	byFunction, byOwner map[string]tally
}

// has reports whether f may have left-out tasks. Only a round ends that.
func (c *leftOutCounts) has(f *function) bool {
	_, some := c.byFunction[f.name]
	return some
}

// countLeftOut adds a task to c, or removes it.
func (s *State) countLeftOut(c *leftOutCounts, r *task.Record, sign int) {
	before, counted := c.byFunction[r.Function]
	if !counted && sign < 0 {
		return
	}
	if c.byFunction == nil {
		c.byFunction, c.byOwner = map[string]tally{}, map[string]tally{}
	}
	one := tally{btoi(r.State != task.Scheduled), btoi(r.State == task.Scheduled), btoi(r.Waiting()), s.storedBytes(r)}
	c.byFunction[r.Function] = before.plus(one, sign)
	c.all = c.all.plus(before, -1).plus(c.byFunction[r.Function], 1)
	c.byOwner[r.Owner] = c.byOwner[r.Owner].plus(one, sign)
}

// replaceLeftOut installs the counts of a round. A function exists while it has such tasks.
func (s *State) replaceLeftOut(c leftOutCounts) {
	before := s.rotation.counts
	s.rotation.counts = c
	for name := range c.byFunction {
		s.function(name)
	}
	for name := range before.byFunction {
		if f := s.functions[name]; f != nil {
			s.dropIfUnused(f)
		}
	}
}

// leftOutOf returns the tally of a function.
func (s *State) leftOutOf(f *function) tally { return s.rotation.counts.byFunction[f.name] }

func (m *Measure) addLeftOut(t tally) {
	m.Queued += t.queued
	m.Scheduled += t.scheduled - t.dependents
	m.Waiting += t.dependents
}
