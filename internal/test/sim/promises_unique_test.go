package sim

import "slices"

var (
	onlyHolder        = newCheck(oneHolder, "no two tasks hold it at a time")
	droppedForHolder  = newCheck(oneHolder, "a duplicate is dropped for a task that holds it during the call")
	holderStartsLater = newCheck(oneHolder, "a task that frees it at its start has not started before that call")
)

// duplicates reports whether two tasks compete for one unique value.
func (s *story) duplicates(o *story) bool {
	return s != o && s.task.Unique != "" && s.task.Unique == o.task.Unique && s.line() == o.line()
}

// frees reports whether a version of a unique task gives its value up. A retry by hand does not get it back.
func (s *story) frees(v *version) bool {
	return !v.unfinished() || s.task.UniqueUntilStart && len(v.attempts) > 0
}

// surelyHeld returns when a task has surely held its value: from its first write to the next that may have freed it.
func (h *history) surelyHeld(s *story) (all spans) {
	versions := h.versionsOf(s.id)
	for i, v := range versions {
		if !v.new || !v.sure || v.setBack {
			continue
		}
		held := span{v.to, never}
		end := slices.IndexFunc(versions[i:], s.frees)
		if end >= 0 {
			held.to = versions[i+end].from
		}
		all = append(all, held)
	}
	return all.merged()
}

// mayHaveHeld returns when a task may have held its value. One that starts at once holds it during its first write.
func (h *history) mayHaveHeld(s *story) (all spans) {
	versions := h.versionsOf(s.id)
	for i, v := range versions {
		if !v.new {
			continue
		}
		held := span{v.from, never}
		end := slices.IndexFunc(versions[i:], func(o *version) bool { return o.sure && !o.setBack && s.frees(o) })
		if end >= 0 {
			held.to = versions[i+end].to
		}
		all = append(all, held)
	}
	return all
}

// checkUnique also judges the tasks from before a setback.
func (f *findings) checkUnique(s *story) {
	if s.task.Unique == "" {
		return
	}
	f.checkOnlyHolder(s)
	if s.firstID != "" && f.judges(droppedForHolder, f.history.mayHaveLost(s)) {
		f.checkDroppedForHolder(s)
	}
}

// checkOnlyHolder: no task is stored while another one holds its value. One that frees the value in its first
// write may have had its turn at any moment of its call.
func (f *findings) checkOnlyHolder(s *story) {
	h := f.history
	for _, v := range h.versionsOf(s.id) {
		if !v.new || !v.sure || !v.unfinished() || !f.judges(onlyHolder, v.setBack) {
			continue
		}
		for _, o := range h.stories {
			if !s.duplicates(o) {
				continue
			}
			held := h.surelyHeld(o)
			storedBeside := len(spans{{s.sent.from, v.to}}.without(held)) == 0
			if storedBeside || len(h.surelyHeld(s).within(held)) > 0 {
				f.report(oneHolder, []*story{s, o}, "%s gets the value that %s holds during %v", s.id, o.id, held)
			}
		}
	}
}

// checkDroppedForHolder: the task in the answer has held the value during the call, and gets an outcome.
func (f *findings) checkDroppedForHolder(s *story) {
	h := f.history
	holder := h.byID[s.firstID]
	if holder == nil || !s.duplicates(holder) {
		f.report(oneHolder, []*story{s}, "%s was answered with %s, which is no duplicate", s.id, s.firstID)
		return
	}
	about := []*story{s, holder}
	if !slices.ContainsFunc(h.mayHaveHeld(holder), s.sent.overlaps) {
		f.report(oneHolder, about, "%s was dropped for %s, which did not hold the value then", s.id, holder.id)
	}
	if f.settled && !f.storedBy(holder, never, func(v *version) bool { return v.state.Terminal() }) {
		f.report(oneHolder, about, "%s was dropped for %s, which has got no outcome", s.id, holder.id)
	}
	if len(s.attempts) > 0 && f.arrivedOnce(s) {
		f.report(oneHolder, about, "%s was dropped, and has run", s.id)
	}
	if !holder.task.UniqueUntilStart || len(holder.attempts) == 0 {
		return
	}
	mayStartAnew := h.predatesSetback(holder) || !f.storedOnce(holder)
	if f.judges(holderStartsLater, mayStartAnew) && holder.attempts[0].from < s.sent.from {
		f.report(oneHolder, about, "%s was dropped for %s, which had started before", s.id, holder.id)
	}
}
