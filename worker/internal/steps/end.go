package steps

import (
	"cmp"
	"context"
	"errors"
	"slices"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/names"
)

// Ending is how a pass ends. Waits, Again and Err override the handler's result; at most one of them is set.
type Ending struct {
	// Waits suspend the task.
	Waits []*pb.Suspend
	// Again means that the task should run again at once, without a failed attempt.
	Again bool
	// Err fails the attempt.
	Err error
	// Step is for the attempt's failure, if it has one: the name of the call whose error has escaped, or "".
	Step string
	// Journal and Replaces are for the TaskResult.
	Journal  []byte
	Replaces bool
}

// GivesBack reports whether the task is returned to the balancer without a failure.
func (e *Ending) GivesBack() bool { return e.Again || len(e.Waits) > 0 }

// End is called once, when the handler has returned err or has panicked with it. It may block for the calls of other
// goroutines: without a limit if the handler is unwound, and for at most grace after the failure of a call.
func (r *Run) End(err error) Ending {
	if r.outdated != nil {
		return Ending{Again: true, Journal: r.outdated.CutJournal(), Replaces: true}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.running.timer != nil {
		r.running.timer.Stop()
	}
	end := r.end(err)
	if err = cmp.Or(end.Err, err); err != nil && !end.GivesBack() {
		end.Step = names.Text(r.culprit(err), maxNameLen)
	}
	return end
}

// culprit returns the name of the call whose error this is, or "".
func (r *Run) culprit(err error) string {
	refusal, refused := errors.AsType[*Error](err)
	for _, f := range r.failures.named(err, r.failures.all) {
		switch {
		case f.echo:
		case refused && f.call != nil && f.call.kind != step: // of several children, it names one
			return refusal.Name
		default:
			return f.name
		}
	}
	if refused {
		return refusal.Name
	}
	return r.cutOff
}

func (r *Run) end(err error) Ending {
	wasUnwound := r.phase == unwound
	r.enterPhase(returned)
	escaped := r.failures.named(err, r.failures.all)
	r.awaitCalls(err, wasUnwound, len(escaped) > 0)
	if r.interrupted != nil {
		if err == nil || errors.Is(err, ErrSuspended) {
			return Ending{Err: r.interrupted}
		}
		return Ending{}
	}
	if r.host.Attempt.Err() == nil {
		r.judgeRehearsal()
	}
	var end Ending
	switch {
	case r.verdict != nil:
		end.Err = r.verdict
		r.forget(r.verdict, r.failures.all)
	case r.failures.diverged:
		end = r.misunderstood()
	case wasUnwound && !r.beatsSuspension(escaped):
		end = r.suspension()
	case r.host.Attempt.Err() != nil:
		return end
	case r.endsEarly(err, r.failures.all):
		end = r.misunderstood()
	case err == nil:
		return end
	default:
		end.Again = allEclipsed(escaped, err)
		r.forget(err, r.failures.all)
	}
	if r.host.Journals {
		end.Journal, end.Replaces = r.journal.Last(end.GivesBack())
	}
	return end
}

// awaitCalls lets the open calls finish if another pass may follow.
func (r *Run) awaitCalls(err error, wasUnwound, escaped bool) {
	if r.open == 0 || err == nil && !wasUnwound {
		return
	}
	patience, cancel := r.host.Attempt, func() {}
	if !wasUnwound {
		patience, cancel = context.WithTimeout(patience, grace)
	}
	defer cancel()
	for r.open > 0 && (wasUnwound || escaped || r.saving > 0) && r.awaitChange(patience) {
	}
}

// beatsSuspension reports whether failures that have escaped end the attempt although a wait is open. They don't if
// the handler's own goroutine has wanted something since, such as a clean-up whose error it has dropped.
func (r *Run) beatsSuspension(escaped []*received) bool {
	return slices.ContainsFunc(escaped, func(f *received) bool { return !f.echo && f.at > r.waits.wantedAt })
}

// suspension ends a pass that was unwound.
func (r *Run) suspension() (end Ending) {
	for _, w := range r.waits.unwound {
		if w.suspend != nil {
			end.Waits = append(end.Waits, w.suspend)
		}
		if w.timeout.sleep != "" {
			end.Waits = append(end.Waits, w.timeout.suspend())
		}
	}
	if !r.waits.turnedAway {
		r.order.Heal()
	}
	// The waits may depend on what a goroutine that was cut off does next, and a replay reaches that sooner.
	if len(end.Waits) == 0 || r.waits.turnedAway && r.advanced && r.journal.Parallel() {
		r.postpone(nil)
		return Ending{Again: true}
	}
	if r.postpone(end.Waits) {
		return Ending{Again: true}
	}
	return end
}

// allEclipsed reports whether the handler only reports failures that its last attempt would have reported next.
// Their steps then get the try that the retry was for.
func allEclipsed(escaped []*received, err error) bool {
	retries := failure.Combine(err).Retry == failure.Yes
	return len(escaped) > 0 && !slices.ContainsFunc(escaped, func(f *received) bool {
		return f.replay == nil || !(f.entry.Eclipsed == journal.ByFailure || f.entry.Eclipsed == journal.ByRetry && retries)
	})
}

// forget drops failures from the journal, so that a retry repeats their calls. The handler or the function of a step
// has received these failures, and has ended with err.
func (r *Run) forget(err error, among []*received) {
	escaped := r.failures.named(err, among)
	_, refused := errors.AsType[*Error](err)
	all := len(escaped) == 0 && !refused && failure.Chosen(err)
	eclipse := journal.ByFailure
	if failure.Combine(err).Retry == failure.Yes {
		eclipse = journal.ByRetry
	}
	cause := newCause(escaped)
	forgotten := false // an earlier failure
	for _, f := range among {
		switch {
		case f.entry == nil || r.journal.Failure(f.call.id) != f.entry:
		case f.entry.Decision && f.entry.Acted:
		case all || r.goesWith(f, cause) || f.echo && forgotten:
			r.forgetCall(f.call)
			forgotten = true
		case cause.independentOf(f):
			f.entry.Eclipsed = eclipse
			f.entry.Then = 0 // the retry may lead to another call
			r.journal.Changed(f.call.id)
		}
	}
}

// cause describes the failures with which a function has ended.
type cause struct {
	failures map[*received]bool
	groups   map[journal.ID]bool
	// places has their places, each with the innermost texts of its failures.
	places map[uint64]map[string]bool
	// eclipsed means that one of them is from before a retry.
	eclipsed bool
	// firstMade is the Run.clock of their first call; 0 if there is none.
	firstMade int
}

func newCause(escaped []*received) cause {
	c := cause{failures: map[*received]bool{}, groups: map[journal.ID]bool{}, places: map[uint64]map[string]bool{}}
	for _, f := range escaped {
		if f.call == nil {
			continue
		}
		c.failures[f], c.groups[f.call.group] = true, true
		place := f.call.origin.place
		if c.places[place] == nil {
			c.places[place] = map[string]bool{}
		}
		c.places[place][f.root] = true
		c.eclipsed = c.eclipsed || f.replay != nil && f.entry.Eclipsed != journal.NotEclipsed
		if made := f.call.whole().made; c.firstMade == 0 || made < c.firstMade {
			c.firstMade = made
		}
	}
	return c
}

// independentOf reports whether the cause is no reaction to f: its call was made before, or by the same loop.
func (c cause) independentOf(f *received) bool {
	return c.firstMade != 0 && (c.firstMade < f.at || c.places[f.call.origin.place] != nil)
}

// goesWith reports whether a failure is forgotten together with a cause.
func (r *Run) goesWith(f *received, c cause) bool {
	fs, place := &r.failures, f.call.origin.place
	if c.failures[f] || !f.entry.Acted && (fs.calledAt < f.at || c.groups[f.call.group]) {
		return true
	}
	roots, sameLoop := c.places[place]
	if !sameLoop {
		return false
	}
	// A loop that collects failures has only gone on. The stack of another goroutine does not show which loop it is in.
	onlyWentOn := fs.placeAt < f.at || fs.place == place && fs.elsewhereAt < f.at
	if c.eclipsed && f.entry.Eclipsed != journal.NotEclipsed {
		return onlyWentOn || roots[f.root]
	}
	return onlyWentOn && roots[f.root] && f.call.origin.own()
}
