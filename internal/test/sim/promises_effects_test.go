package sim

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

var (
	cleanUpComesLast  = newCheck(cleanUpsRun, "a clean-up waits for the handlers of its run")
	cleanUpIsUnspent  = newCheck(cleanUpsRun, "a run registers no clean-up that an earlier end has released")
	stepRunsOnce      = newCheck(savedOnce, "a step that has succeeded runs again only after a fault")
	savesHaveNoGap    = newCheck(savedOnce, "an attempt does not build on a save that the store has lost")
	lossOfSavesIsReal = newCheck(savedOnce, "an attempt ends for lost saves only after the store has gone back")
)

// cleanUpPatience is how long a clean-up waits for handlers, unless that is over half of its time to live.
const cleanUpPatience = time.Minute

// checkCleanUpComesLast: a clean-up does not begin beside a handler whose work it may have to undo.
func (f *findings) checkCleanUpComesLast(s *story) {
	if !s.cleanUp || len(s.attempts) == 0 {
		return
	}
	began, patience := s.attempts[0].from, min(cleanUpPatience, cmp.Or(s.task.TTL, never)/2)
	ended := f.history.stored[s.parent.id].endedSince(began)
	for _, a := range s.parent.attemptsWithChildren() {
		overlaps := began < a.to && began < ended+patience-time.Second-f.plan.tolerance()
		if a.from > began {
			continue
		}
		between := span{a.from, began}
		excused := !f.oneStretch(s.parent, between) || !f.oneStretch(a.story, between) || ended == never ||
			f.mayBeGone(s.parent, began) || f.mayBeGone(a.story, began) ||
			f.givenUp(a) <= began || !f.undisturbed(between, (*fault).hitsStore)
		if f.judges(cleanUpComesLast, excused) && overlaps {
			f.report(cleanUpsRun, []*story{s, a.story}, "it begins beside attempt %d of %s", a.number, a.story.id)
		}
	}
}

// attemptsWithChildren returns the attempts of a task, and of the descendants that end with it.
func (s *story) attemptsWithChildren() []*attempt {
	all := slices.Clone(s.attempts)
	for _, children := range s.children {
		for _, c := range children {
			end, seen := c.lastOutcome()
			if !c.detached && (!seen || reasonOf(end.Err) == string(reason.ParentFinished)) {
				all = append(all, c.attemptsWithChildren()...)
			}
		}
	}
	return all
}

// checkCleanUpsUnspent: a clean-up still waits for its parent when that saves its name.
func (f *findings) checkCleanUpsUnspent(s *story) {
	for _, named := range f.history.versionsOf(s.id) {
		for _, id := range named.cleanUps {
			var latest *version
			released := false
			for _, v := range f.history.versionsOf(id) {
				if v.sure && v.to < named.from {
					latest, released = v, released || v.unfinished() && !v.awaitsDependencies
				}
			}
			if named.state == task.Running && f.judges(cleanUpIsUnspent, false) && released && latest.state.Terminal() {
				f.report(cleanUpsRun, []*story{s}, "the clean-up %s has ended before it is named at %v", id, named.span)
			}
		}
	}
}

// checkNoGapInSaves: after the store has lost a name, its attempt saves no other, and does not fail for that.
func (f *findings) checkNoGapInSaves(s *story) {
	lost := map[string]uint64{} // the tokens of the attempts that have saved them
	for _, v := range f.history.versionsOf(s.id) {
		token := v.lastAttempt().Token
		if failure := v.lastAttempt().Failure; failure != nil && failure.Reason == string(reason.InvalidStep) {
			f.report(savedOnce, []*story{s}, "a correct handler fails: %s", failure.Message)
		}
		for _, name := range v.steps {
			delete(lost, name)
		}
		if !v.sure || v.state != task.Running || len(v.steps) == 0 {
			continue
		}
		if slices.ContainsFunc(f.history.setbacks, v.overlaps) {
			covers := func(o span) bool { return o.from+time.Millisecond < v.from && v.to < o.to }
			if slices.ContainsFunc(f.history.setbacks, covers) {
				lost[v.steps[0]] = token
			}
			continue
		}
		f.judges(savesHaveNoGap, false)
		for name, by := range lost {
			if by == token && s.sawSaved(name, v.lastAttempt().Number, v.from) {
				f.report(savedOnce, []*story{s}, "the store has lost %s, and its attempt saves %v", name, v.steps)
			}
		}
	}
}

// checkLossOfSavesIsReal: the crash of a balancer does not look like lost saves, which would repeat running steps.
func (f *findings) checkLossOfSavesIsReal(s *story) {
	if len(s.calls) == 0 || !f.judges(lossOfSavesIsReal, len(f.history.setbacks) > 0) {
		return
	}
	for _, v := range f.history.versionsOf(s.id) {
		for _, a := range v.attempts {
			if a.Failure != nil && a.Failure.Message == task.SavesLostMessage {
				f.report(savedOnce, []*story{s}, "attempt %d ends for lost saves, but the store has lost nothing", a.Number)
				return
			}
		}
	}
}

// sawSaved reports whether a step, a receive or a clean-up had returned to an attempt by a moment.
func (s *story) sawSaved(name string, attempt int, by moment) bool {
	return slices.ContainsFunc(s.calls, func(c namedCall) bool {
		saves := c.kind == step || c.kind == receive || c.kind == onAbort
		return saves && c.name == name && c.attempt == attempt && c.err == nil && c.to < by
	})
}

// unnamedCleanUp reports whether a task is a clean-up whose parent may not have saved its name by a moment, or may
// have forgotten it in a retry from an earlier name.
func (f *findings) unnamedCleanUp(s *story, by moment) bool {
	if !s.cleanUp {
		return false
	}
	var earlier []string
	for _, v := range f.history.versionsOf(s.parent.id) {
		earlier = append(earlier, v.steps...)
		if v.sure && v.from <= by && slices.Contains(v.cleanUps, s.id) {
			return slices.ContainsFunc(s.parent.rewinds, func(r rewind) bool {
				return r.at > s.sent.from && slices.Contains(earlier, r.from)
			})
		}
	}
	return true
}

// checkStepsRunOnce: only a fault or the end of its attempt may come between the effect of a step and its save.
func (f *findings) checkStepsRunOnce(s *story) {
	for i, first := range s.calls {
		if first.kind != stepBody || first.err != nil {
			continue
		}
		own := f.history.stretchOf(s, first.attempt)
		again := slices.ContainsFunc(s.calls[i+1:], func(c namedCall) bool {
			return c.kind == stepBody && c.name == first.name && f.history.stretchOf(s, c.attempt) == own
		})
		interrupted := func(a *attempt) bool { return a.number == first.attempt && f.interrupted(a) }
		if f.judges(stepRunsOnce, !f.storedOnce(s) || slices.ContainsFunc(s.attempts, interrupted)) && again {
			f.report(savedOnce, []*story{s}, "%s has succeeded in attempt %d, and runs again", first.name, first.attempt)
		}
	}
}

// checkRehearsal: a rehearsal turns no page. The real pass has done that, or a later one will.
func (f *findings) checkRehearsal(apart mover) {
	for _, c := range apart.story.calls {
		if c.kind == checkpoint && c.err == nil {
			f.report(savedOnce, nil, "a rehearsal of %s repeats page %s of %s", apart.story.id, c.value, c.name)
		}
	}
}

// interrupted reports whether an attempt was stopped, has run out of time, or has met a fault.
func (f *findings) interrupted(a *attempt) bool {
	limit := a.story.task.AttemptTimeout
	overdue := limit > 0 && a.to >= f.assigned(a)+limit
	return a.cancelled != never || overdue || !f.undisturbed(span{a.delivery.at, a.to}, a.meets)
}

func TestUnnamedCleanUp_OnlyARetryOfItsParentSavesIt_IsUnnamedUntilThen(t *testing.T) {
	f := newFindings(&plan{}, newHistory())
	cleanUp := &story{id: "undo", cleanUp: true, parent: &story{id: "run"}}
	f.history.stored["run"] = &storedTask{versions: []*version{
		{span: span{1, 2}, sure: true},
		{span: span{5, 6}, sure: true, cleanUps: []string{"undo"}},
	}}
	if before, after := f.unnamedCleanUp(cleanUp, 3), f.unnamedCleanUp(cleanUp, 7); !before || after {
		t.Errorf("it is unnamed before the save: %t, and after it: %t", before, after)
	}
}
