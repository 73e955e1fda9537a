package steps

// This file keeps a deploy from repeating a step whose fallback has run. For example, a card was declined, and the
// handler has sent an invoice. A deploy rewords the error, so errors.Is no longer matches its copy, and the handler
// skips the invoice. The card's failure is then abandoned: it must stay in the journal, with its Failure.Then, so that
// the old code can continue after a rollback.
//
// A skipped call alone shows no deploy: the same code may skip it because of the clock or the attempt's number.

import (
	"slices"

	"reparto/gen/reason"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/standin"
)

// abandonedAdvice needs no condition, unlike RollbackAdvice: the copy has shown that the code has changed.
const abandonedAdvice = "roll back the deploy"

// awaitFallback notes a replayed failure, if it is the copy of a step's error on which an earlier pass has acted.
func (r *Run) awaitFallback(f *received) {
	if f.call.kind != step || !f.entry.Acted || f.replay.copy == nil {
		return
	}
	if r.sequels.fallbacks == nil {
		r.sequels.fallbacks = map[journal.ID][]*received{}
	}
	r.sequels.fallbacks[f.entry.Then] = append(r.sequels.fallbacks[f.entry.Then], f)
	f.followsRetry = f.age != journal.Fresh && r.sequels.hasNewValue
}

// noteTests stores how the handler has tested the copy of a failure, on its way to the call that follows that.
func (r *Run) noteTests(f *received, tests standin.Tests) {
	if !f.entry.Tests.Equal(tests) {
		f.entry.Tests = tests
		r.journal.Changed(f.call.failureID)
	}
}

// skipsFallback reports whether the copy of a failure no longer matches the handler's test, and this pass has not made
// the call with which an earlier one has acted on it. A cursor or another goroutine would explain that too.
func (r *Run) skipsFallback(f *received) bool {
	isSkipped := r.recorded(f) && slices.Contains(r.sequels.fallbacks[f.entry.Then], f)
	if !isSkipped || r.journal.Parallel() || r.checkpoints.explainsTurn(f) {
		return false
	}
	return f.replay.copy.NoLongerMatches(f.entry.Tests)
}

// abandoned reports whether a failed attempt must leave a failure as it is.
func (r *Run) abandoned(f *received) bool { return r.skipsFallback(f) && !f.followsRetry }

// uncaught returns a failure whose fallback is skipped, and which an error names, also through the steps around it; or
// nil.
func (r *Run) uncaught(n naming) *received {
	for _, f := range n.named {
		if r.skipsFallback(f) {
			return f
		}
		if f.passedOn != nil && r.abandoned(f.passedOn) {
			return f.passedOn
		}
	}
	return nil
}

// keepUncaught stops the pass if the handler ends with such a failure, so that a job waits for the rollback. It
// respects a handler that has wrapped the error with Fatal, Fail or Retry.
func (r *Run) keepUncaught(err error, escaped naming) {
	f := r.uncaught(escaped)
	if f == nil || len(r.retryRules) == 0 || failure.ChosenAround(err, f.err) {
		return
	}
	const problem = "the handler no longer catches this step's saved error: " + abandonedAdvice
	r.stop(misfit(f.name, reason.StepOutcomeChanged, problem))
}

// dropEnclosing is called when an attempt fails. It drops the failures of the steps around an abandoned one, which the
// old code would otherwise get in place of running their functions.
func (r *Run) dropEnclosing() {
	for _, f := range r.failures.all {
		if r.recorded(f) && slices.ContainsFunc(f.call.failures, r.abandoned) {
			r.drop(f)
		}
	}
}

// acceptTurns is called when the handler waits. Later passes then expect the new branches that it has taken.
func (r *Run) acceptTurns() {
	for _, f := range r.failures.all {
		if !f.enclosed {
			r.acceptTurn(f)
		}
	}
}

// acceptTurn stores f.turn, if there is one.
func (r *Run) acceptTurn(f *received) {
	if f.turn != 0 {
		f.entry.Then, f.turn = f.turn, 0
		r.journal.Changed(f.call.failureID)
	}
}
