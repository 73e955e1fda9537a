package sim

import (
	"errors"
	"slices"
	"strings"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/worker"
)

// checkSavedOnce: an acknowledged step never runs again and keeps its value, and a checkpoint never
// goes back.
func (f *findings) checkSavedOnce(s *story) {
	if !f.unique(s) {
		return
	}
	for _, saved := range s.calls {
		for _, c := range s.calls {
			if saved.err != nil || c.name != saved.name {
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
		if ended != never && ended < began+m.Takes-f.plan.tolerance() {
			f.report(waitsAreTrue, []*story{s}, "the sleep %s has ended after %v", m.Name, ended-began)
		}
	}
}

// checkOneChild: a name has one child, and a wait returns the outcome of that child.
func (f *findings) checkOneChild(s *story) {
	if !f.unique(s) {
		return
	}
	for name, children := range s.children {
		if len(children) > 1 {
			f.report(oneChild, append([]*story{s}, children...), "the name %s has %d children", name, len(children))
		}
	}
	for _, c := range s.calls {
		if c.kind != childResult {
			continue
		}
		child := s.children[c.name][0]
		failure, failed := errors.AsType[*worker.ChildError](c.err)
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
		if reasonOf(v.Err) == string(reason.ParentFinished) && (s.detached || known && alive < ended-f.plan.tolerance()) {
			f.report(endsWithParent, about, "the child was cancelled, although it is detached or its parent had not ended")
		}
		if known && !s.detached && !v.missing && alive > ended+endsWithin && h.quiet(span{alive - endsWithin, alive}) {
			f.report(endsWithParent, about, "the child is unfinished %v after its parent", alive-ended)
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
	if !seen || v.Attempts == nil || !f.once(s) { // a listing has no results
		return
	}
	for _, a := range s.answers {
		won := string(v.Result) == a.text || v.Err != nil && strings.Contains(v.Err.Error(), a.text)
		won = won && a.rejects == (v.State == client.Failed)
		if a.to != never && a.err == nil && !won || reasonOf(a.err) == string(reason.TaskFinished) && won {
			f.report(firstAnswerWins, []*story{s}, "the outcome contradicts %v", a)
		}
	}
}

// checkOutputOfRun: the output of a run has that of each saved step, and ends with that of its last attempt.
func (f *findings) checkOutputOfRun(s *story, r reading, last string) {
	lacks := func(c namedCall) bool { return c.kind == step && c.err == nil && !strings.Contains(r.text, c.value) }
	if !r.skipped && (!strings.HasSuffix(r.text, last) || slices.ContainsFunc(s.calls, lacks)) {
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

// continues reports whether an attempt may follow a save of its task.
func (s *story) continues(a *attempt) bool { return len(s.script.Moves) > 0 && a != s.attempts[0] }

// failedInRun reports whether a task has failed after it began its moves. These can fail with the same
// reasons as dependencies.
func (s *story) failedInRun(v sight) bool {
	return v.State == client.Failed && len(s.children)+len(s.calls) > 0
}
