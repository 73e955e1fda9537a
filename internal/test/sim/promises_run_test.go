package sim

import (
	"errors"
	"slices"
	"strings"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/core/task"
	"reparto/worker"
)

var (
	stepsStay         = newCheck(savedOnce, "a step or a checkpoint that was acknowledged stays")
	lateSaveRefused   = newCheck(savedOnce, "an attempt that has ended saves nothing")
	nameHasOneChild   = newCheck(oneChild, "one task is stored for it, with its digest")
	sleepLasts        = newCheck(waitsAreTrue, "a sleep lasts its time")
	childOutcome      = newCheck(waitsAreTrue, "a handler gets the outcome of its child")
	childIsCancelled  = newCheck(endsWithParent, "it is unfinished only for a moment")
	childStartsNoMore = newCheck(endsWithParent, "it gets no worker after that end")
	answerIsOutcome   = newCheck(firstAnswerWins, "an acknowledged answer is the outcome")
	branchStays       = newCheck(decisionsStay, "a handler that has begun to undo a step does not continue after it")
)

// checkSavedOnce: an acknowledged step never runs again and keeps its value, and a checkpoint never
// goes back.
func (f *findings) checkSavedOnce(s *story) {
	for _, saved := range s.calls {
		isSave := saved.kind == step || saved.kind == checkpoint || saved.kind == waitAny
		if !isSave || saved.err != nil || !f.judges(stepsStay, !f.storedOnce(s)) {
			continue
		}
		rewinds := f.history.stretchOf(s, saved.attempt).rewinds
		for _, c := range s.calls {
			if c.name != saved.name || f.history.stretchOf(s, c.attempt).rewinds != rewinds {
				continue
			}
			later := c.attempt > saved.attempt && c.from > saved.to
			again := later && saved.kind == step && c.kind == stepBody
			differs := (saved.kind == step || saved.kind == waitAny) && c.kind == saved.kind && c.err == nil && c.value != saved.value
			back := later && saved.kind == checkpoint && c.kind == readCursor && c.err == nil && c.value < saved.value
			if again || differs || back {
				f.report(savedOnce, []*story{s}, "attempt %d lacks the %s %s of attempt %d", c.attempt, saved.kind, c.name, saved.attempt)
			}
		}
	}
}

// checkLateSaves: the save of an attempt that has ended is refused.
func (f *findings) checkLateSaves(s *story) {
	for _, refusal := range s.lateSaves {
		if f.judges(lateSaveRefused, false) && refusal == "" {
			f.report(savedOnce, []*story{s}, "an attempt has saved a step after its end")
		}
	}
}

// checkDecisionsStay: a handler keeps a decision on which it has acted.
func (f *findings) checkDecisionsStay(s *story) {
	for _, undone := range s.calls {
		if !isUndo(undone) || s.optsOut(undone.name) {
			continue
		}
		for _, c := range s.calls {
			later := c.attempt > undone.attempt && c.from > undone.from
			if c.kind != tryStep || c.name != undone.name || !later {
				continue
			}
			if f.judges(branchStays, f.mayForget(s, undone, c.attempt)) && c.err == nil {
				f.report(decisionsStay, []*story{s}, "attempt %d has undone %s, and attempt %d has continued after it",
					undone.attempt, undone.name, c.attempt)
			}
		}
	}
}

// checkSleeps: a sleep lasts its time.
func (f *findings) checkSleeps(s *story) {
	for _, m := range s.script.Moves {
		began, ended := never, never
		for _, c := range s.calls {
			if c.kind == nap && c.name == m.Name {
				if began = min(began, c.from); c.err == nil {
					ended = min(ended, c.to)
				}
			}
		}
		if ended != never && f.judges(sleepLasts, false) && ended < began+m.Takes-f.plan.tolerance() {
			f.report(waitsAreTrue, []*story{s}, "the sleep %s has ended after %v", m.Name, ended-began)
		}
	}
}

// checkOneChild: a name has one child, until a retry forgets the name.
func (f *findings) checkOneChild(s *story) {
	if len(s.children) == 0 || !f.judges(nameHasOneChild, !f.storedOnce(s)) {
		return
	}
	for _, d := range s.digests {
		if len(s.children[d.name]) == 0 {
			f.report(oneChild, []*story{s}, "an assignment has the child %s, which no attempt has started", d.name)
			continue
		}
		if t := &s.children[d.name][0].task; d.digest != task.ChildDigest(t.Function, t.Payload) {
			f.report(oneChild, []*story{s}, "an assignment has another digest for the child %s", d.name)
		}
	}
	last := f.history.stretchOf(s, afterAllAttempts)
	for name, children := range s.children {
		most := 1 + last.rewinds
		if children[0].cleanUp { // each end of the parent uses it up
			most = 1 + last.retries
		}
		if len(children) > most {
			f.report(oneChild, append([]*story{s}, children...), "the name %s has %d children", name, len(children))
		}
	}
}

// checkChildOutcomes: a wait returns an outcome that a child of its name has had.
func (f *findings) checkChildOutcomes(s *story) {
	for _, c := range s.calls {
		failure, failed := errors.AsType[*worker.ChildError](c.err)
		if c.kind != childResult || !failed && c.err != nil {
			continue
		}
		children := s.children[c.name]
		hasHadIt := func(child *story) bool {
			if !failed {
				return slices.Contains(child.results(c.to), c.value)
			}
			return f.storedBy(child, c.to, func(v *version) bool { return v.state.String() == failure.State })
		}
		unseen := func(child *story) bool { return child.id == "" }
		inCycle := failed && failure.Reason == string(reason.ChildBehindAncestor) &&
			slices.ContainsFunc(children, (*story).mayWaitInLine)
		unknown := inCycle || failed && slices.ContainsFunc(children, unseen)
		if f.judges(childOutcome, unknown || !f.storedOnce(s)) && !slices.ContainsFunc(children, hasHadIt) {
			f.report(waitsAreTrue, append([]*story{s}, children...), "attempt %d has another outcome of %s", c.attempt, c.name)
		}
	}
}

// checkEndsWithParent: the end of a parent cancels its children, except detached ones. After faults,
// an abandoned child that is not cancelled keeps the world from settling.
func (f *findings) checkEndsWithParent(s *story) {
	if s.parent == nil {
		return
	}
	h, about := f.history, []*story{s, s.parent}
	parent, known := h.stored[s.parent.id], f.storedOnce(s.parent)
	for _, v := range s.sights {
		alive := v.from
		if v.ended() {
			alive = h.at(v.Finished)
		}
		hasEnded := func(o *version) bool { return o.state.Terminal() && h.at(o.finished) <= alive+f.plan.tolerance() }
		_, seen := s.parent.lastOutcome()
		early := known && seen && !f.storedBy(s.parent, never, hasEnded)
		spared := s.detached && !f.unnamedCleanUp(s, alive+f.plan.tolerance())
		if reasonOf(v.Err) == string(reason.ParentFinished) && (spared || early) {
			f.report(endsWithParent, about, "the child was cancelled, although it is detached or its parent had not ended")
		}
		end, seen := f.outcomeOfStretch(s.parent, f.plan.around(alive))
		if !known {
			end, seen = s.parent.lastOutcome() // only to count the case
		}
		ended := h.at(end.Finished)
		if !seen || s.detached || v.missing || alive < ended-f.plan.tolerance() {
			continue
		}
		calm := spans{{ended, alive}}.without(f.troubled(anyFault)).longest()
		judged := f.judges(childIsCancelled, !f.oneStretch(s, span{ended, alive}))
		if judged && f.isLate(h.stored[s.id], calm, endsWithin) {
			f.report(endsWithParent, about, "the child is unfinished %v after its parent", alive-ended)
		}
	}
	for _, a := range s.attempts {
		late := f.assigned(a) > parent.endedSince(a.from)
		if !s.detached && f.judges(childStartsNoMore, !f.oneStretch(s.parent, span{f.assigned(a), a.from})) && late {
			f.report(endsWithParent, about, "attempt %d is assigned after the end of its parent was stored", a.number)
		}
	}
}

// checkFirstAnswerWins: a manual task goes to no worker. An acknowledged answer is its outcome, and
// one that came too late is not.
func (f *findings) checkFirstAnswerWins(s *story) {
	if s.task.Manual && len(s.attempts) > 0 {
		f.report(firstAnswerWins, []*story{s}, "a worker has got the manual task")
	}
	for _, a := range s.answers {
		versions := f.history.versionsOf(s.id)
		end := slices.IndexFunc(versions, func(v *version) bool {
			return v.sure && v.state.Terminal() && f.oneStretch(s, span{min(a.from, v.to), max(a.to, v.to)})
		})
		if !f.judges(answerIsOutcome, end < 0 || a.to == never) {
			continue
		}
		o := versions[end].outcome
		won := string(o.Result) == a.text || o.Failure != nil && strings.Contains(o.Failure.Message, a.text)
		won = won && a.rejects == (o.State == task.Failed)
		if a.err == nil && !won || reasonOf(a.err) == string(reason.TaskFinished) && won {
			f.report(firstAnswerWins, []*story{s}, "the outcome contradicts %v", a)
		}
	}
}

// checkOutputOfRun: the output of a run has that of each saved step and of no other try of it, and ends with that of
// its last attempt.
func (f *findings) checkOutputOfRun(winner *attempt, r reading, last string) {
	s, h := winner.story, f.history
	lacks := func(c namedCall) bool {
		saved := c.kind == step && c.err == nil
		kept := saved && h.stretchOf(s, c.attempt).rewinds == h.stretchOf(s, winner.number).rewinds
		return kept && !strings.Contains(r.text, c.value)
	}
	repeats := func(c namedCall) bool { return c.kind == step && strings.Count(r.text, c.name+"@") > 1 }
	if r.skipped == 0 && slices.ContainsFunc(s.calls, repeats) {
		f.report(wholeOutput, []*story{s}, "a reader of the run has %q, with two tries of one step", r.text)
	}
	if r.skipped == 0 && (!strings.HasSuffix(r.text, last) || slices.ContainsFunc(s.calls, lacks)) {
		f.report(wholeOutput, []*story{s}, "a reader of the run has %q, and was shown no gap", r.text)
	}
}

// results returns what handlers and people may have given a task as its result by a moment.
func (s *story) results(by moment) (all []string) {
	for _, a := range s.attempts {
		if a.result != "" && a.to < by {
			all = append(all, a.result)
		}
	}
	for _, a := range s.answers {
		if !a.rejects && a.from < by {
			all = append(all, a.text)
		}
	}
	return all
}

// continues reports whether an attempt follows a save of its task.
func (f *findings) continues(a *attempt) bool {
	v := f.history.assignmentOf(a)
	return v != nil && v.hasSaves
}

// failedInRun reports whether a task has failed after it began its moves. These can fail with the same
// reasons as dependencies.
func (s *story) failedInRun(v sight) bool {
	return v.State == client.Failed && len(s.children)+len(s.calls) > 0
}
