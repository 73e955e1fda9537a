package sim

import (
	"slices"
	"testing"

	"reparto/internal/core/task"
)

var (
	onlyOriginal        = newCheck(oneOriginal, "no two tasks hold it at a time")
	droppedForOriginal  = newCheck(oneOriginal, "a duplicate is dropped for a task that holds it during the call")
	originalStartsLater = newCheck(oneOriginal, "a task that frees it at its start has not started before that call")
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
// If its first assignment is taken back, it has not started, and may hold the value again.
func (h *history) mayHaveHeld(s *story) (all spans) {
	versions := h.versionsOf(s.id)
	for i, v := range versions {
		takenBack := i > 0 && versions[i-1].state == task.Running && len(v.attempts) == 0 && v.unfinished()
		if !v.new && !takenBack {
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
	f.checkOnlyOriginal(s)
	if s.firstID != "" && f.judges(droppedForOriginal, f.history.mayHaveLost(s)) {
		f.checkDroppedForOriginal(s)
	}
}

// checkOnlyOriginal: no task is stored while another one holds its value. One that frees the value in its first
// write may have had its turn at any moment of its call.
func (f *findings) checkOnlyOriginal(s *story) {
	h := f.history
	for _, v := range h.versionsOf(s.id) {
		if !v.new || !v.sure || !v.unfinished() || !f.judges(onlyOriginal, v.setBack) {
			continue
		}
		for _, o := range h.stories {
			if !s.duplicates(o) {
				continue
			}
			held := h.surelyHeld(o)
			storedBeside := len(spans{{s.sent.from, v.to}}.without(held)) == 0
			if storedBeside || len(h.surelyHeld(s).within(held)) > 0 {
				f.report(oneOriginal, []*story{s, o}, "%s gets the value that %s holds during %v", s.id, o.id, held)
			}
		}
	}
}

// checkDroppedForOriginal: the task in the answer has held the value during the call, and gets an outcome.
func (f *findings) checkDroppedForOriginal(s *story) {
	h := f.history
	original := h.byID[s.firstID]
	if original == nil || !s.duplicates(original) {
		f.report(oneOriginal, []*story{s}, "%s was answered with %s, which is no duplicate", s.id, s.firstID)
		return
	}
	about := []*story{s, original}
	if !slices.ContainsFunc(h.mayHaveHeld(original), s.sent.overlaps) {
		f.report(oneOriginal, about, "%s was dropped for %s, which did not hold the value then", s.id, original.id)
	}
	if f.settled && !f.storedBy(original, never, func(v *version) bool { return v.state.Terminal() }) {
		f.report(oneOriginal, about, "%s was dropped for %s, which has got no outcome", s.id, original.id)
	}
	if len(s.attempts) > 0 && f.arrivedOnce(s) {
		f.report(oneOriginal, about, "%s was dropped, and has run", s.id)
	}
	if !original.task.UniqueUntilStart || len(original.attempts) == 0 {
		return
	}
	mayStartAnew := h.predatesSetback(original) || !f.storedOnce(original)
	if f.judges(originalStartsLater, mayStartAnew) && original.attempts[0].from < s.sent.from {
		f.report(oneOriginal, about, "%s was dropped for %s, which had started before", s.id, original.id)
	}
}

func TestMayHaveHeld_FirstAssignmentIsTakenBack_LastsUntilTheNext(t *testing.T) {
	h, s := newHistory(), &story{id: "a"}
	s.task.UniqueUntilStart = true
	assigned := []task.Attempt{{Number: 1}}
	h.stored[s.id] = &storedTask{versions: []*version{
		{span: span{1, 2}, sure: true, state: task.Running, attempts: assigned, new: true},
		{span: span{3, 4}, sure: true, state: task.Queued},
		{span: span{5, 6}, sure: true, state: task.Running, attempts: assigned},
		{span: span{7, 8}, sure: true, state: task.Queued, attempts: assigned},
	}}
	held := h.mayHaveHeld(s)
	if !slices.Equal(held, spans{{1, 2}, {3, 6}}) {
		t.Errorf("got %d", held)
	}
}
