package sim

import (
	"slices"

	"reparto/client"
)

var (
	seedStays       = newCheck(savedOnce, "the keys of steps change with a retry from a name, and only then")
	failureIsShown  = newCheck(decisionsStay, "a failure on which a handler has acted is shown, and whether it is kept")
	failureRepeated = newCheck(decisionsStay, "a retry that repeats a failed step ends its failure")
)

func (f *findings) checkKeySeeds(s *story) {
	for i := 1; i < len(s.attempts) && !s.submitted; i++ {
		a, b := s.attempts[i-1], s.attempts[i]
		if !f.judges(seedStays, s.parent == nil && !f.storedOnce(s)) {
			continue
		}
		mayChange := len(s.rewinds) > 0 && s.rewinds[0].at < b.from
		mustChange := slices.ContainsFunc(s.failed.retries, func(r sureRetry) bool {
			return r.From != "" && a.number <= r.before && b.number > r.after
		})
		was, is := a.delivery.seed, b.delivery.seed
		if is == "" || was != is && !mayChange || was == is && mustChange {
			f.report(savedOnce, []*story{s}, "attempts %d and %d have the seeds %x and %x", a.number, b.number, was, is)
		}
	}
}

func (f *findings) checkFailuresShown(s *story) {
	for _, undone := range s.calls {
		if !isUndo(undone) || !s.failed.read || !f.judges(failureIsShown, !f.storedOnce(s)) {
			continue
		}
		i := slices.IndexFunc(s.failed.shown, func(o client.FailedStep) bool { return o.Name == undone.name })
		if i < 0 || s.failed.shown[i].Message != errDeclined.Error() {
			f.report(decisionsStay, []*story{s}, "%s was undone, and the task shows %+v", undone.name, s.failed.shown)
			continue
		}
		calledAgain := slices.ContainsFunc(s.calls, func(c namedCall) bool {
			return c.kind == triedBody && c.name == undone.name && c.attempt > undone.attempt && c.from > undone.from
		})
		mustStay := !s.optsOut(undone.name) && !f.mayForget(s, undone, afterAllAttempts)
		if kept := s.failed.shown[i].Kept; kept && calledAgain || !kept && mustStay {
			f.report(decisionsStay, []*story{s}, "the failure of %s is wrongly shown with kept=%t", undone.name, kept)
		}
	}
}

// checkFailuresRepeated relies on a tried step failing only the first time that it runs.
func (f *findings) checkFailuresRepeated(s *story) {
	for _, r := range s.failed.retries {
		for _, c := range s.calls {
			selected := r.Repeat != nil && (r.Repeat.All || slices.Contains(r.Repeat.Steps, c.name))
			earlier := func(o namedCall) bool { return isUndo(o) && o.name == c.name && o.attempt <= r.before }
			if !selected || c.kind != tryStep || c.attempt <= r.after || !slices.ContainsFunc(s.calls, earlier) {
				continue
			}
			if f.judges(failureRepeated, !f.storedOnce(s)) && c.err != nil {
				f.report(decisionsStay, []*story{s}, "attempt %d still gets the failure of %s", c.attempt, c.name)
			}
		}
	}
}

// mayForget reports whether an attempt may call a failed step again that an earlier one has undone. That takes an
// operator who asks for it.
func (f *findings) mayForget(s *story, undone namedCall, number int) bool {
	was, is := f.history.stretchOf(s, undone.attempt), f.history.stretchOf(s, number)
	askedFor := was.rewinds != is.rewinds || was.retries != is.retries && s.failed.repeat != nil
	return askedFor || !f.storedOnce(s)
}

// optsOut reports whether a step has RepeatFailure, and so is no decision.
func (s *story) optsOut(step string) bool {
	return slices.ContainsFunc(s.script.Moves, func(m move) bool { return m.Name == step && m.Repeats })
}
