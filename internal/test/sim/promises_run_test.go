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
		if !isSave || saved.err != nil || !f.judges(stepsStay, !f.unique(s)) {
			continue
		}
		for _, c := range s.calls {
			if c.name != saved.name {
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
	forgets := f.mayForget(s)
	for _, undone := range s.calls {
		continues := func(c namedCall) bool {
			return c.kind == tryStep && c.name == undone.name && c.err == nil && c.attempt > undone.attempt && c.from > undone.from
		}
		if undone.kind != undoBody {
			continue
		}
		if changed := slices.ContainsFunc(s.calls, continues); f.judges(branchStays, changed && forgets) && changed {
			f.report(decisionsStay, []*story{s}, "attempt %d has undone %s, and a later one has continued after it", undone.attempt, undone.name)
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

// checkOneChild: a name has one child, and a wait returns the outcome of that child.
func (f *findings) checkOneChild(s *story) {
	if len(s.children) == 0 || !f.judges(nameHasOneChild, !f.unique(s)) {
		return
	}
	for _, d := range s.digests {
		if t := &s.children[d.name][0].task; d.digest != task.ChildDigest(t.Function, t.Payload) {
			f.report(oneChild, []*story{s}, "an assignment has another digest for the child %s", d.name)
		}
	}
	for name, children := range s.children {
		if replaced := children[0].cleanUp && !f.once(s); len(children) > 1 && !replaced {
			f.report(oneChild, append([]*story{s}, children...), "the name %s has %d children", name, len(children))
		}
	}
	for _, c := range s.calls {
		if c.kind != childResult {
			continue
		}
		child := s.children[c.name][0]
		failure, failed := errors.AsType[*worker.ChildError](c.err)
		if !failed && c.err != nil {
			continue
		}
		f.judges(childOutcome, failed && !f.once(child))
		v, seen := child.lastOutcome()
		wrongFailure := failed && seen && f.once(child) && failure.State != string(v.State) && failure.Reason != string(reason.ChildBehindAncestor)
		if wrongFailure || c.err == nil && !slices.Contains(child.results(c.to), c.value) {
			f.report(waitsAreTrue, []*story{s, child}, "attempt %d has another outcome of %s", c.attempt, c.name)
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
	end, seen := s.parent.lastOutcome()
	ended, known := h.at(end.Finished), seen && f.once(s.parent)
	for _, v := range s.sights {
		alive := v.from
		if v.ended() {
			alive = h.at(v.Finished)
		}
		if reasonOf(v.Err) == string(reason.ParentFinished) && (s.detached && !f.unnamedCleanUp(s) || known && alive < ended-f.plan.tolerance()) {
			f.report(endsWithParent, about, "the child was cancelled, although it is detached or its parent had not ended")
		}
		if !seen || s.detached || v.missing || alive < ended-f.plan.tolerance() {
			continue
		}
		late := alive > ended+endsWithin
		if f.judges(childIsCancelled, !known || late && !f.quiet(span{alive - endsWithin, alive})) && late {
			f.report(endsWithParent, about, "the child is unfinished %v after its parent", alive-ended)
		}
	}
	stored := h.stored[s.parent.id].endedSince(f.length)
	for _, a := range s.attempts {
		late := f.assigned(a) > stored
		if !s.detached && f.judges(childStartsNoMore, late && !known) && late {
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
	v, seen := s.lastOutcome()
	if !seen || v.Attempts == nil { // a listing has no results
		return
	}
	for _, a := range s.answers {
		if !f.judges(answerIsOutcome, !f.once(s)) {
			continue
		}
		won := string(v.Result) == a.text || v.Err != nil && strings.Contains(v.Err.Error(), a.text)
		won = won && a.rejects == (v.State == client.Failed)
		if a.to != never && a.err == nil && !won || reasonOf(a.err) == string(reason.TaskFinished) && won {
			f.report(firstAnswerWins, []*story{s}, "the outcome contradicts %v", a)
		}
	}
}

// checkOutputOfRun: the output of a run has that of each saved step and of no other try of it, and ends with that of
// its last attempt.
func (f *findings) checkOutputOfRun(s *story, r reading, last string) {
	lacks := func(c namedCall) bool { return c.kind == step && c.err == nil && !strings.Contains(r.text, c.value) }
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
