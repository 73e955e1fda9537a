package sim

import (
	"slices"
	"time"

	"reparto/client"
	"reparto/gen/reason"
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
			if !f.unique(d) {
				continue
			}
			if v, seen := d.lastOutcome(); seen && f.once(d) && f.history.at(v.Finished) > a.from+f.plan.tolerance() {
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
			if v, is := d.succeededBy(f.assigned(s, a)); failed && is && !f.stale(a) && !s.continues(a) {
				f.report(afterDependencies, about, "attempt %d has a failure of %s, which had succeeded by %v", a.number, d.id, v.span)
			}
		}
	}
}

// assigned returns a moment before the balancer assigned an attempt; 0 if that is not known.
func (f *findings) assigned(s *story, a *attempt) moment {
	for _, v := range s.sights {
		for _, known := range v.Attempts {
			if known.Number == a.number {
				return min(a.from, f.history.at(known.Started)) - f.plan.tolerance() - time.Second
			}
		}
	}
	return 0
}

// checkDeletableOnceDone: a dependency may be deleted once it has succeeded.
func (f *findings) checkDeletableOnceDone(s *story) {
	succeeded := func(d *story) bool {
		_, is := d.succeededBy(never)
		return is && f.once(d)
	}
	all := len(s.after) > 0 && !slices.ContainsFunc(s.after, func(d *story) bool { return !succeeded(d) })
	if v, seen := s.lastOutcome(); seen && all && s.acked && reasonOf(v.Err) == string(reason.DependencyFailed) && !s.failedInRun(v) {
		f.report(deletableOnceDone, append([]*story{s}, s.after...), "%s was cancelled, although its dependencies have succeeded", s.id)
	}
	for _, r := range f.refusedRetries(s) {
		if f.failuresKept(s, r.to, func(d *story) bool { return !f.mayBeGone(d, r.to) }) {
			f.report(deletableOnceDone, append([]*story{s}, s.after...), "the retry at %v needs a dependency that has succeeded: %v", r.span, r.err)
		}
	}
}

// refusedRetries returns the retries of a task that were refused because a dependency is gone.
func (f *findings) refusedRetries(s *story) (refused []*action) {
	for _, a := range f.history.actions {
		if a.kind == retryOne && a.named == s && a.to != never && reasonOf(a.err) == string(reason.DependencyNotFound) {
			refused = append(refused, a)
		}
	}
	return refused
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
	h := f.history
	v, seen := s.lastOutcome()
	for _, a := range h.actions {
		retried := slices.Contains(retriesByID, a.kind) && a.err == nil && a.to != never && (a.left == nil || a.left.Left == 0 && !a.left.Incomplete)
		stays := seen && v.Cause != nil && a.named != nil && v.Cause.ID == a.named.id && h.at(v.Finished) < a.from-f.plan.tolerance() && v.from > a.to
		if retried && stays && h.quiet(a.span) && f.unique(s) && f.plan.Retention > time.Hour && !f.cutOff(s, a) {
			f.report(repairable, []*story{s, a.named}, "%s stays cancelled, and the retry at %v has counted nothing as left", s.id, a.span)
		}
	}
	if !seen || v.Cause == nil || !f.once(s) || h.may(deletions, s, always) {
		return
	}
	cause := h.byID[v.Cause.ID]
	gone := slices.IndexFunc(s.sights, func(o sight) bool { return o.missing && o.from > v.to })
	if gone < 0 || cause == nil || !f.once(cause) {
		return
	}
	if failure, seen := cause.lastOutcome(); seen && failure.State == client.Failed && !f.mayBeGone(cause, s.sights[gone].to+f.plan.tolerance()) {
		f.report(repairable, []*story{s, cause}, "%s is gone, and the failure of %s is still kept", s.id, cause.id)
	}
}

// cutOff reports whether a task between the retried one and s may have an ending of its own by now.
func (f *findings) cutOff(s *story, retry *action) bool {
	before := span{0, retry.to}
	ownEnding := func(v sight) bool { return v.ended() && v.Cause == nil && v.State != client.Succeeded }
	return slices.ContainsFunc(f.history.stories, func(d *story) bool {
		return s.needs(d) && d.needs(retry.named) && (slices.ContainsFunc(d.sights, ownEnding) || f.history.may(cancels, d, before))
	})
}

// checkWaitingJoinRuns: a join that only waits runs, however many of its dependencies fail and whatever
// they say.
func (f *findings) checkWaitingJoinRuns(s *story) {
	forItsDependencies := []string{string(reason.NotesTooLarge), string(reason.DependencyFailed), string(reason.DependencyMissing)}
	for _, v := range s.sights {
		if s.task.After.Always && s.task.After.OmitResults && slices.Contains(forItsDependencies, reasonOf(v.Err)) && !s.failedInRun(v) {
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
			if b.kind == cancelAll {
				f.checkCancelStartsNothing(b, s)
			} else if b.kind == retryAll {
				f.checkRetryRevivesNothingReplaced(b, s)
			}
		}
		if f.atRest(b, batch) && b.dry.Matched != b.did.Changed {
			f.report(bulkIsAtOnce, batch, "the dry run has counted other tasks: %v", b)
		}
	}
}

func (f *findings) checkCancelStartsNothing(b *action, s *story) {
	h := f.history
	if !s.acked || s.sent.to > b.from || !f.once(s) || !h.quiet(b.span) {
		return
	}
	for _, a := range s.attempts {
		if f.assigned(s, a) > b.to {
			f.report(bulkIsAtOnce, []*story{s}, "%s starts after the cancel of its batch", s.id)
		}
		for i, in := range a.inputs {
			d := s.after[i]
			only := !h.may([]actionKind{cancelOne}, d, always) && !h.may(cancels, d, span{0, b.from - 1})
			if in.Failure != nil && in.Failure.Reason == string(reason.TaskCancelled) && only && a.from > b.from {
				f.report(bulkIsAtOnce, []*story{s, d}, "%s starts because the same bulk action has cancelled %s", s.id, d.id)
			}
		}
	}
}

func (f *findings) checkRetryRevivesNothingReplaced(b *action, s *story) {
	for _, v := range s.sights {
		if reasonOf(v.Err) != string(reason.Superseded) || v.to > b.from || !f.unique(s) || f.history.may(retriesByID, s, always) {
			continue
		}
		if slices.ContainsFunc(s.attempts, func(a *attempt) bool { return a.from > b.from && !f.stale(a) }) {
			f.report(bulkIsAtOnce, []*story{s}, "%s was replaced, and starts after a bulk retry", s.id)
		}
	}
}

// atRest reports whether nothing but a bulk action could change the tasks of its batch.
func (f *findings) atRest(b *action, batch []*story) bool {
	return f.plan.Retention > time.Hour && f.plan.MaxWarm+f.plan.MaxDurable+f.plan.MaxKeys+f.plan.Quota == 0 && f.history.quiet(b.span) &&
		!slices.ContainsFunc(batch, func(s *story) bool {
			ended := slices.ContainsFunc(s.sights, func(v sight) bool { return v.ended() && v.to < b.from })
			return !ended || s.task.OnFinish.Function != "" || f.history.may(retries, s, span{0, b.from - 1})
		})
}
