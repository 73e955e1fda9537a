package steps

// This file has the rules of "What a retry repeats" in docs/guides/workflows.md. A step is repeated by dropping its
// failure from the journal.

import (
	"fmt"
	"slices"
	"strings"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
)

// prepareRetry is called when the handler has failed with err. It reports whether the handler must run again at once,
// since it has got a failure that the last retry should have repeated.
func (r *Run) prepareRetry(err error, n naming) (again bool) {
	r.dropEnclosing()
	r.withdraw(err, n)
	if r.forget(n.among) {
		return true
	}
	r.warnOfKept(err, n)
	r.tryCopies()
	r.ageFailures()
	return false
}

// forget drops the failures that a retry repeats, after the handler or the function of a step has got them and has
// failed. It reports whether one is from before the last retry, as after a deploy that has added RepeatFailure.
func (r *Run) forget(among []*received) (isOverdue bool) {
	keepsHandled := slices.ContainsFunc(among, r.abandoned) // the old code needs the other handled failures too
	names := map[journal.ID]bool{}
	for _, f := range lastOfEachName(among) {
		names[f.call.group] = r.repeatable(f) && !(f.handled && (keepsHandled || f.echo))
	}
	hasDropped := false
	for _, f := range among {
		// A cancellation is repeated with the failure that has caused it.
		if r.repeatable(f) && (names[f.call.group] || f.echo && hasDropped) {
			r.drop(f)
			hasDropped = true
			isOverdue = isOverdue || f.isOverdue()
		}
	}
	return isOverdue
}

// isOverdue reports whether an earlier attempt has kept a failure that is now dropped, or one inside it.
func (f *received) isOverdue() bool { return f.hasOverdue || f.handled && f.age != journal.Fresh }

// lastOfEachName leaves out the failures that another of the same name follows, and those of children.
func lastOfEachName(all []*received) []*received {
	last := map[journal.ID]*received{}
	for _, f := range all {
		if f.call != nil {
			last[f.call.group] = f
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(f *received) bool { return f.call == nil || last[f.call.group] != f })
}

// repeatable reports whether a retry may repeat a failure without an operator's word.
func (r *Run) repeatable(f *received) bool {
	if !r.recorded(f) || f.handled && r.keeps(f) {
		return false
	}
	if r.abandoned(f) {
		return false
	}
	for c := f.call; c != nil; c = c.outer {
		if c.kind == step && r.saved[c.name].kind == step { // a later call of its name has succeeded
			return false
		}
	}
	return true
}

// keeps reports whether a failure stays once it is handled. Calls other than steps follow the worker's default.
func (r *Run) keeps(f *received) bool {
	if f.call.kind == step {
		return f.entry.WaitTimeout || f.call.decides()
	}
	return f.entry.WaitTimeout || !f.echo && !r.host.RepeatsFailures
}

// drop takes a failure out of the journal, with those of the tries before it.
func (r *Run) drop(f *received) {
	if f.call.kind == step && !f.echo && f.entry.Stored() {
		r.reports.repeated = append(r.reports.repeated, f.name)
	}
	r.journal.Forget(f.call.failureID)
	for t := f.call.try; t != nil && t.before != nil; t = t.before {
		r.journal.Forget(t.before.call.failureID)
	}
}

// ageFailures marks the failures that outlast an attempt.
func (r *Run) ageFailures() {
	for _, f := range r.failures.all {
		if r.recorded(f) && f.entry.Age == journal.Fresh {
			f.entry.Age = journal.Old
			r.journal.Revised(f.call.failureID)
		}
	}
}

const keptAdvice = "the handler has ended after a kept failure, which each retry gets again: if a retry should " +
	"call that step, give it Attempts or StepOptions.RepeatFailure; if nothing else has done its work, " +
	`use "reparto retry ID --repeat NAME"`

// warnOfKept names the kept failures that may make each retry end as this attempt has: those that the handler's error
// wraps, or all if it wraps no failure. Snoozes have no limit, so only the first of a task or a process warns.
func (r *Run) warnOfKept(err error, n naming) {
	if f := r.uncaught(n); f != nil {
		r.host.Warn(Warning{Name: f.name, Unproven: true,
			Message: "the handler has ended with a kept failure that an earlier pass has handled: " + abandonedAdvice})
		return
	}
	if slices.ContainsFunc(n.among, r.abandoned) { // the advice would repeat a step beside its fallback
		return
	}
	var names []string
	isDue := !failure.Combine(err).Snooze
	for _, f := range lastOfEachName(suspects(n)) {
		isSaved := r.saved[f.name].kind == step
		if r.recorded(f) && f.handled && r.keeps(f) && !f.entry.WaitTimeout && !isSaved {
			names = append(names, f.name)
			isDue = isDue || f.entry.Age == journal.Fresh
		}
	}
	const mostNames = 10
	if len(names) > mostNames {
		names = append(names[:mostNames], fmt.Sprintf("and %d more", len(names)-mostNames))
	}
	if len(names) > 0 {
		r.host.Warn(Warning{Name: strings.Join(names, ", "), Message: keptAdvice, Always: isDue, Unproven: true})
	}
}

// suspects returns the failures that may have led to an error, also inside the steps that have passed it on.
func suspects(n naming) []*received {
	wrapped := n.possible()
	if len(wrapped) == 0 {
		return n.among
	}
	for _, f := range n.possible() {
		wrapped = append(wrapped, f.suspects...)
	}
	return wrapped
}
