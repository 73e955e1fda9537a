package sim

import "slices"

// A knownFault is a way in which the product breaks promises. It fails no seed, and
// docs/start/promises.md names it. Delete its entry with its fix.
//
// A finding belongs here if it is rarer than one seed in 1,000, or lies in the paging of cold tasks, and
// if it neither loses nor repeats a task.
type knownFault struct {
	what     string
	seed     uint64 // that has shown it
	promises []promise
	explains func(f *findings, o finding) bool
}

var knownFaults = []knownFault{
	{"tasks in an overflow wait although it is their turn", 1021, []promise{turnsAreTaken, workStarts}, behindOverflow},
	{"a cold task of keep-latest holds up the others of its function", 1016, []promise{workStarts}, behindColdRival},
	{"a bulk cancel holds the cold end of a line for two minutes", 1042, []promise{workStarts}, behindHeldLine},
}

// overlaps reports whether a task had a version that is accepted while the task of a finding waited.
func (o finding) overlaps(f *findings, accept func(*storedTask, *version) bool) bool {
	return slices.ContainsFunc(f.history.storedInOrder, func(t *storedTask) bool {
		all := t.mayBe(func(v *version) bool { return accept(t, v) })
		return len(all.within(spans{o.during})) > 0
	})
}

func behindOverflow(f *findings, o finding) bool {
	return o.overlaps(f, func(t *storedTask, v *version) bool {
		return v.overflow && t.line.function == o.line.function && t.line.owner == o.line.owner
	})
}

func behindColdRival(f *findings, o finding) bool {
	return o.line.function == latest && o.overlaps(f, func(t *storedTask, v *version) bool { return v.cold && t.line.function == latest })
}

func behindHeldLine(f *findings, o finding) bool {
	cancelled := slices.ContainsFunc(f.history.actions, func(a *action) bool {
		return a.kind == cancelAll && a.from < o.during.from && o.during.to < a.to+bulkCancelHolds
	})
	return cancelled && o.line.function == strict && o.overlaps(f, func(t *storedTask, v *version) bool { return v.cold && t.line == o.line })
}

// known returns the known fault that explains a finding, or nil. Nothing may change the history meanwhile.
func (f *findings) known(o finding) *knownFault {
	for i := range knownFaults {
		if k := &knownFaults[i]; slices.Contains(k.promises, o.promise) && k.explains(f, o) {
			return k
		}
	}
	return nil
}
