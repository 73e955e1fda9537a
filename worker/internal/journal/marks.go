package journal

import (
	"maps"
	"slices"
)

// marks records which decisions a retry from a name makes void. A call that begins something after a decision leaves a
// mark with its name, and each failure and event has the number of marks before it. So a decision holds for as long
// as the task has the name of a later mark.
type marks struct {
	// names has a digest of each mark's name, oldest first.
	names []ID
	// last has the index of the last mark of each name.
	last map[ID]int
	// decided is the number of marks before the last decision, and open means that no later mark's name is saved.
	decided int
	open    bool
}

func digestOf(name string) ID { return ID(0).Inner('n', name) }

func (m *marks) add(name ID) {
	if m.last == nil {
		m.last = map[ID]int{}
	}
	m.last[name] = len(m.names)
	m.names = append(m.names, name)
}

// decide notes a failure or an outcome that has so many marks before it.
func (m *marks) decide(before int) {
	m.decided, m.open = max(m.decided, before), true
}

// Begin notes that a call begins what it will save under a name.
func (j *Journal) Begin(name string) {
	if !j.marks.open {
		return
	}
	digest := digestOf(name)
	if at, marked := j.marks.last[digest]; marked && at >= j.marks.decided {
		return
	}
	j.marks.add(digest)
	j.unconfirmed = append(j.unconfirmed, item{op: opBegun, call: digest})
	j.needAll()
}

// Saved notes that the task has a name.
func (j *Journal) Saved(name string) {
	if !j.marks.open {
		return
	}
	if at, marked := j.marks.last[digestOf(name)]; marked && at >= j.marks.decided {
		j.marks.open = false
	}
}

// Cut is called after a retry has left the task only these names. It keeps the decisions that precede the beginning of
// one of them.
func (j *Journal) Cut(names []string) {
	kept := 0
	for _, name := range names {
		if at, marked := j.marks.last[digestOf(name)]; marked {
			kept = max(kept, at+1)
		}
	}
	j.marks.names = j.marks.names[:kept]
	maps.DeleteFunc(j.failures, func(_ ID, f *Failure) bool { return f.marks >= kept })
	j.events = slices.DeleteFunc(j.events, func(event item) bool { return event.marks >= kept })
}
