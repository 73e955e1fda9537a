package sim

import (
	"slices"
	"strings"
	"time"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/core/task"
)

var (
	dependenciesFirst  = newCheck(afterDependencies, "an attempt has the outcomes of its dependencies")
	successIsEnough    = newCheck(deletableOnceDone, "a task whose dependencies have succeeded is not cancelled for them")
	dependencyStays    = newCheck(deletableOnceDone, "no waiting task finds a dependency missing")
	retryFindsSuccess  = newCheck(deletableOnceDone, "a retry needs no dependency that has succeeded")
	retryReaches       = newCheck(repairable, "a retry revives the dependents, or counts them as left")
	keptWithItsCause   = newCheck(repairable, "a dependent is kept as long as the failure that has cancelled it")
	joinIsNotCancelled = newCheck(waitingJoinRuns, "it does not end for its dependencies")
	cancelStartsNone   = newCheck(bulkIsAtOnce, "a cancel starts nothing")
	replacedStaysOut   = newCheck(bulkIsAtOnce, "a retry revives nothing that was replaced")
	dryRunIsRight      = newCheck(bulkIsAtOnce, "the dry run counts what the action does")
)

// succeededBy returns the first sight of the task's success, if that was over by a moment.
func (s *story) succeededBy(by moment) (sight, bool) {
	i := slices.IndexFunc(s.sights, func(v sight) bool { return v.State == client.Succeeded && v.to < by })
	if i < 0 {
		return sight{}, false
	}
	return s.sights[i], true
}

// checkAfterDependencies: a task starts after its dependencies have ended, and gets the outcomes that
// they have at that time. A run keeps those from which its steps were computed.
func (f *findings) checkAfterDependencies(s *story) {
	for _, a := range s.attempts {
		for i, d := range s.after {
			about := []*story{s, d}
			if !f.judges(dependenciesFirst, !f.storedOnce(d)) {
				continue
			}
			v, seen := f.outcomeOfStretch(d, span{f.assigned(a), a.from})
			keepsInputs := f.continues(a) && !f.firstStretch(d, a.from)
			if seen && !keepsInputs && f.history.at(v.Finished) > a.from+f.plan.tolerance() {
				f.report(afterDependencies, about, "%s starts before %s has ended", s.id, d.id)
			}
			result, failed := a.payload, false
			if !s.task.After.Pipe {
				if len(a.inputs) != len(s.after) || a.inputs[i].ID != d.id {
					f.report(afterDependencies, about, "attempt %d has the inputs %+v", a.number, a.inputs)
					continue
				}
				result, failed = string(a.inputs[i].Result), a.inputs[i].Failure != nil
			}
			returned := func(r string) bool { return r == result || s.task.After.OmitResults }
			if !failed && !slices.ContainsFunc(d.results(a.from), returned) || failed && !s.task.After.Always {
				f.report(afterDependencies, about, "attempt %d has the result %q of %s (failed: %t)", a.number, result, d.id, failed)
			}
			inCycle := !f.firstStretch(d, a.from) && d.mayWaitInLine() // then it counts as failed while it waits
			if failed && !inCycle && !f.continues(a) && !f.mayHaveFailed(d, span{f.assigned(a), a.from}) {
				f.report(afterDependencies, about, "attempt %d has a failure of %s, which was retried before", a.number, d.id)
			}
		}
	}
}

// mayHaveFailed reports whether a task may have been without success, or gone, at some moment of a span.
func (f *findings) mayHaveFailed(s *story, during span) bool {
	t := f.history.stored[s.id]
	if t == nil {
		return true
	}
	failed := t.mayBe(func(v *version) bool { return !v.unfinished() && v.state != task.Succeeded })
	return slices.ContainsFunc(failed, during.overlaps)
}

// checkDeletableOnceDone: a dependency may be deleted once it has succeeded.
func (f *findings) checkDeletableOnceDone(s *story) {
	succeeded := func(d *story) bool {
		_, is := d.succeededBy(never)
		return is
	}
	all := len(s.after) > 0 && !slices.ContainsFunc(s.after, func(d *story) bool { return !succeeded(d) })
	v, seen := s.lastOutcome()
	hadFailed := slices.ContainsFunc(s.after, func(d *story) bool { return !f.lastStretch(d, s.sent.from) })
	isCase := seen && all && s.acked
	cancelled := reasonOf(v.Err) == string(reason.DependencyFailed) && !s.failedInRun(v)
	if isCase && f.judges(successIsEnough, hadFailed) && cancelled {
		f.report(deletableOnceDone, append([]*story{s}, s.after...), "%s was cancelled, although its dependencies have succeeded", s.id)
	}
	for _, v := range s.sights {
		missing := reasonOf(v.Err) == string(reason.DependencyMissing)
		if len(s.after) > 0 && s.acked && v.ended() && f.judges(dependencyStays, !f.firstStretch(s, v.to)) && missing {
			f.report(deletableOnceDone, append([]*story{s}, s.after...), "a dependency of %s was deleted before it had the outcome", s.id)
		}
	}
	for _, r := range f.history.actions {
		if r.kind != retryOne || r.named != s || r.to == never || len(s.after) == 0 {
			continue
		}
		refused := reasonOf(r.err) == string(reason.DependencyNotFound)
		failureGone := !f.failuresKept(s, r.to, func(d *story) bool { return !f.mayBeGone(d, r.to) })
		if f.judges(retryFindsSuccess, failureGone) && refused {
			f.report(deletableOnceDone, append([]*story{s}, s.after...), "the retry at %v needs a dependency that has succeeded: %v", r.span, r.err)
		}
	}
}

// failuresKept reports whether kept holds for each task that s needs and that had not succeeded by a moment.
func (f *findings) failuresKept(s *story, by moment, kept func(*story) bool) bool {
	return !slices.ContainsFunc(s.after, func(d *story) bool {
		_, succeeded := d.succeededBy(by)
		return !succeeded && (!kept(d) || !f.failuresKept(d, by, kept))
	})
}

// checkRepairable: a failed graph can be repaired for as long as its failure is kept.
func (f *findings) checkRepairable(s *story) {
	f.checkRetryReaches(s)
	h := f.history
	v, seen := s.lastOutcome()
	if !seen || v.Cause == nil || h.byID[v.Cause.ID] == nil {
		return
	}
	cause := h.byID[v.Cause.ID]
	failure, seen := cause.lastOutcome()
	if !seen || failure.State != client.Failed {
		return
	}
	gone := slices.IndexFunc(s.sights, func(o sight) bool { return o.missing && o.from > v.to })
	asked := v.to
	if gone >= 0 {
		asked = s.sights[gone].to
	}
	retried := !f.lastStretch(s, v.from) || !f.lastStretch(cause, s.sent.from)
	mayBeGone := retried || h.may(deletions, s, span{0, asked}) || f.mayBeGone(cause, asked+f.plan.tolerance())
	if f.judges(keptWithItsCause, mayBeGone) && gone >= 0 {
		f.report(repairable, []*story{s, cause}, "%s is gone, and the failure of %s is still kept", s.id, cause.id)
	}
}

func (f *findings) checkRetryReaches(s *story) {
	h := f.history
	v, seen := s.lastOutcome()
	for _, a := range h.actions {
		retried := slices.Contains(retriesByID, a.kind) && a.err == nil && a.to != never
		if !retried || !s.needs(a.named) || a.left != nil && (a.left.Left > 0 || a.left.Incomplete) {
			continue
		}
		if !h.cancelledFor(s, a) {
			continue
		}
		stays := seen && v.Cause != nil && v.Cause.ID == a.named.id && h.at(v.Finished) < a.from-f.plan.tolerance() && v.from > a.to
		mayStay := !f.leadsBack(s, a) || !h.calm(a.span, ofBalancers) || !f.storedOnce(s)
		if f.judges(retryReaches, mayStay) && stays {
			f.report(repairable, []*story{s, a.named}, "%s stays cancelled, and the retry at %v has counted nothing as left", s.id, a.span)
		}
	}
}

// cancelledFor reports whether a task was stored as cancelled because of the retried one when the retry began.
func (h *history) cancelledFor(s *story, retry *action) bool {
	for _, v := range slices.Backward(h.versionsOf(s.id)) {
		if v.from < retry.from {
			return v.sure && v.to < retry.from && v.cause == retry.named.id
		}
	}
	return false
}

// leadsBack reports whether a chain of such tasks, none of which may be gone, leads from s to the retried one.
func (f *findings) leadsBack(s *story, retry *action) bool {
	if s == retry.named {
		return true
	}
	if !f.history.cancelledFor(s, retry) || f.mayBeGone(s, retry.to) {
		return false
	}
	return slices.ContainsFunc(s.after, func(d *story) bool { return f.leadsBack(d, retry) })
}

// checkWaitingJoinRuns: a join that only waits runs, however many of its dependencies fail and whatever
// they say.
func (f *findings) checkWaitingJoinRuns(s *story) {
	forItsDependencies := []string{string(reason.NotesTooLarge), string(reason.DependencyFailed), string(reason.DependencyMissing)}
	for _, v := range s.sights {
		waitsOnly := s.task.After.Always && s.task.After.OmitResults
		if waitsOnly && v.ended() && f.judges(joinIsNotCancelled, s.failedInRun(v)) && slices.Contains(forItsDependencies, reasonOf(v.Err)) {
			f.report(waitingJoinRuns, []*story{s}, "the join has ended with %s", reasonOf(v.Err))
		}
	}
}

// checkBulkIsAtOnce: a bulk action does what the same actions would do if they all happened at once,
// and its dry run counts what it will do.
func (f *findings) checkBulkIsAtOnce() {
	for _, b := range f.history.actions {
		if b.named != nil || b.err != nil || b.to == never {
			continue
		}
		var batch []*story
		for _, s := range f.history.stories {
			if s.batch == b.batch {
				batch = append(batch, s)
			}
		}
		for _, s := range batch {
			if b.kind == cancelAll && s.belongsToCleanUp() {
				f.checkCleanUpSpared(b, s)
			} else if b.kind == cancelAll {
				f.checkCancelStartsNothing(b, s)
			} else if b.kind == retryAll {
				f.checkRetryRevivesNothingReplaced(b, s)
			}
		}
		if b.dry.Matched+b.did.Changed == 0 || !f.atRest(b) {
			continue
		}
		disturbed := !f.undisturbed(span{b.dryFrom, b.to}, ofBalancers)
		setBack := slices.ContainsFunc(batch, f.history.predatesSetback)
		overtaken := slices.ContainsFunc(batch, func(s *story) bool { return f.mayBeReplacedDuring(b, s) })
		if f.judges(dryRunIsRight, disturbed || setBack || overtaken) && b.dry.Matched != b.did.Changed {
			f.report(bulkIsAtOnce, batch, "the dry run has counted other tasks: %v", b)
		}
	}
}

func (f *findings) checkCancelStartsNothing(b *action, s *story) {
	h := f.history
	if !s.acked || s.sent.to > b.from || h.stored[s.id].endedSince(b.from) < b.from {
		return
	}
	if !f.judges(cancelStartsNone, h.predatesSetback(s) || !f.storedOnce(s) || !h.calm(b.span, ofBalancers)) {
		return
	}
	for _, a := range s.attempts {
		if !f.firstStretch(s, a.from) && h.may(retries, s, span{b.from, a.from}) {
			return
		}
		if f.assigned(a) > b.to {
			f.report(bulkIsAtOnce, []*story{s}, "%s starts after the cancel of its batch", s.id)
		}
		for i, d := range s.after[:min(len(s.after), len(a.inputs))] {
			in := a.inputs[i]
			only := !h.may([]actionKind{cancelOne}, d, always) && !h.may(cancels, d, span{0, b.from - 1})
			if in.Failure != nil && in.Failure.Reason == string(reason.TaskCancelled) && only && a.from > b.from {
				f.report(bulkIsAtOnce, []*story{s, d}, "%s starts because the same bulk action has cancelled %s", s.id, d.id)
			}
		}
	}
}

func (f *findings) checkRetryRevivesNothingReplaced(b *action, s *story) {
	for _, v := range s.sights {
		if reasonOf(v.Err) != string(reason.Superseded) || v.to > b.from {
			continue
		}
		byID := func(by moment) bool { return f.history.may(retriesByID, s, span{v.from, by}) }
		if !f.judges(replacedStaysOut, f.history.predatesSetback(s) || !f.storedOnce(s) || byID(b.to)) {
			continue
		}
		if slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.from > b.from && !f.stale(a) && !byID(a.from) }) {
			f.report(bulkIsAtOnce, []*story{s}, "%s was replaced, and starts after a bulk retry", s.id)
		}
	}
}

// atRest reports whether nothing but a bulk action could change the tasks of its batch: all were finished
// before its dry run, and are kept.
func (f *findings) atRest(b *action) bool {
	unfinished := func(t *storedTask) bool {
		return strings.HasPrefix(t.id, b.batch+".") && len(t.mayBe((*version).unfinished).within(spans{{b.dryFrom, b.from}})) > 0
	}
	sending := func(s *story) bool { return s.batch == b.batch && s.parent == nil && s.sent.to > b.dryFrom }
	return f.plan.Retention > time.Hour && !slices.ContainsFunc(f.history.storedInOrder, unfinished) &&
		!slices.ContainsFunc(f.history.stories, sending)
}

// mayBeReplacedDuring reports whether a bulk retry has left out more outdated tasks than its dry run, and a newer task
// of the key of s has come between the two.
func (f *findings) mayBeReplacedDuring(b *action, s *story) bool {
	if b.did.Ordered <= b.dry.Ordered || s.task.Function != latest {
		return false
	}
	newer := func(o *story) bool { return o.line() == s.line() && o.sent.overlaps(span{b.dryFrom, b.to}) }
	return slices.ContainsFunc(f.history.stories, newer)
}
