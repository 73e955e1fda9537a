package steps

// This file has the rules of "Without keep_failures" in docs/reference/passes.md. A step is repeated by dropping its
// failure from the journal.

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
)

// prepareRetry is called when the handler has failed with err. It reports whether the handler must run again at once,
// since that error is not fresh.
func (r *Run) prepareRetry(err error, n naming) (again bool) {
	r.dropEnclosing()
	retries := failure.Combine(err).Retry == failure.Yes
	age := leastAge(n.named)
	if age == journal.Behind || age == journal.Old && retries {
		r.warnOfQuotes(n)
		if r.repeat(n.named, n.among) > 0 {
			return true
		}
	}
	r.withdraw(err, n)
	r.warnOfKept(n)
	r.forget(err, n)
	r.tryCopies()
	r.ageFailures(n.named, retries)
	return false
}

// forget repeats what a retry must, after the handler or the function of a step has ended with err.
func (r *Run) forget(err error, n naming) {
	r.warnOfQuotes(n)
	var handled, unhandled []*received
	for _, f := range lastOfEachName(n.among) {
		switch {
		case !r.repeatable(f):
		case f.handled:
			handled = append(handled, f)
		default:
			unhandled = append(unhandled, f)
		}
	}
	repeated := slices.Concat(unhandled, n.named)
	_, refused := errors.AsType[*Error](err)
	repeatsAll := len(n.possible()) == 0 && !refused && failure.Chosen(err)
	switch {
	case len(handled) == 0:
	case slices.ContainsFunc(n.among, r.abandoned): // the old code needs the other handled failures too
	case repeatsAll:
		repeated = append(repeated, handled...)
		r.advise(handled, "the handler's error names no failure, so the next attempt calls steps again whose errors it "+
			"has handled: wrap the error that is meant, or set Options.KeepFailures or StepOptions.Decision")
	case !slices.ContainsFunc(n.alike, func(f *received) bool { return !f.handled }):
		r.advise(n.alike, "the handler's error fits the failures of several steps, so a retry repeats none of them: "+
			"wrap the ones that are meant with %w or errors.Join")
	}
	among := n.among
	if !repeatsAll && r.journal.Parallel() {
		among = withoutPastRounds(n)
	}
	r.repeat(repeated, among)
}

// withoutPastRounds leaves out the failures on which the handler has acted, unless its error names their step. If an
// early round of a loop were repeated with the last, it could succeed at its old place, and win a race that it had lost.
func withoutPastRounds(n naming) []*received {
	named := map[journal.ID]bool{}
	for _, f := range n.named {
		if f.call != nil {
			named[f.call.group] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(n.among), func(f *received) bool {
		return f.entry != nil && f.entry.Acted && !f.echo && !named[f.call.group]
	})
}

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
	if !r.recorded(f) || f.handled && (f.entry.WaitTimeout || f.call.decides()) {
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

// repeat drops the chosen failures, with the others of their names and the cancellations that have followed them. It
// returns how many it has dropped.
func (r *Run) repeat(chosen, among []*received) (dropped int) {
	names := map[journal.ID]bool{}
	for _, f := range chosen {
		if r.repeatable(f) {
			names[f.call.group] = true
		}
	}
	for _, f := range among {
		if r.repeatable(f) && (names[f.call.group] || f.echo && dropped > 0) {
			r.drop(f)
			dropped++
		}
	}
	return dropped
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

// ageFailures marks the failures that outlast an attempt, which has ended with the named ones.
func (r *Run) ageFailures(named []*received, retries bool) {
	firstMade := math.MaxInt
	for _, f := range named {
		if f.call != nil {
			firstMade = min(firstMade, f.call.whole().made)
		}
	}
	for _, f := range r.failures.all {
		age := journal.Old
		if !retries && f.at > firstMade {
			age = journal.Behind
		}
		if r.recorded(f) && f.entry.Age != age {
			f.entry.Age = age
			r.journal.Revised(f.call.failureID)
		}
	}
}

func leastAge(failures []*received) journal.Age {
	if len(failures) == 0 {
		return journal.Fresh
	}
	return slices.MinFunc(failures, func(a, b *received) int { return int(a.age) - int(b.age) }).age
}

// warnOfQuotes names the handled failures that are about to be repeated only because of an error's text.
func (r *Run) warnOfQuotes(n naming) {
	if !n.byText {
		return
	}
	quoted := slices.DeleteFunc(lastOfEachName(n.named), func(f *received) bool { return !f.handled || !r.repeatable(f) })
	r.advise(quoted, "the handler's error quotes the error of a step that it has handled, so a retry calls that step "+
		"again: if a fallback has done its work, set Options.KeepFailures")
}

// warnOfKept names the failure with which the handler has ended, if Host.KeepsFailures keeps it.
func (r *Run) warnOfKept(n naming) {
	if !r.host.KeepsFailures {
		return
	}
	if f := r.uncaught(n); f != nil {
		r.host.Warn(Warning{Name: f.name, Unproven: true,
			Message: "the handler has ended with a kept failure that an earlier pass has handled: " + abandonedAdvice})
		return
	}
	for _, f := range lastOfEachName(n.named) {
		if f.handled && f.call.decides() && r.recorded(f) {
			r.host.Warn(Warning{Name: f.name, Unproven: true, Message: "the handler has ended with a kept failure, which " +
				"each retry gets again: give the step more Attempts; if nothing else has done its work, " +
				`use "reparto retry ID --repeat NAME"`})
			return
		}
	}
}

// advise warns with the names of some failures, if there are any.
func (r *Run) advise(about []*received, message string) {
	const mostNames = 10
	var names []string
	for _, f := range about {
		if !f.echo {
			names = append(names, f.name)
		}
	}
	if len(names) > mostNames {
		names = append(names[:mostNames], fmt.Sprintf("and %d more", len(names)-mostNames))
	}
	if len(names) > 0 {
		// A poller that has only noted its status would get one with each snooze.
		acted := slices.ContainsFunc(about, func(f *received) bool { return f.entry != nil && f.entry.Acted })
		r.host.Warn(Warning{Name: strings.Join(names, ", "), Message: message, Always: acted, Unproven: true})
	}
}
