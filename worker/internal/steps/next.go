package steps

import (
	"context"
	"slices"

	"reparto/worker/internal/journal"
)

// sequels compares the call that follows a replayed failure with the one that followed it first, Failure.Then. Another
// call usually means a deploy, and the failure stays. remedy has the exceptions. The run's mutex guards it.
type sequels struct {
	// unfollowed are the handler's own failures after which it has made no call. A step's are in its call.
	unfollowed []*received
	// expected has, by Failure.Then, the replayed failures after which the handler has not yet made that call.
	expected map[journal.ID][]*received
	// fallbacks has those of expected that may become abandoned. Unlike there, they stay if another call begins.
	fallbacks map[journal.ID][]*received
	// hasNewValue means that the function of a step has succeeded while fallbacks was empty.
	hasNewValue bool
	// doubted are the failures for which askOperator has stopped the pass.
	doubted []*received
}

func (r *Run) unfollowedIn(outer *call) *[]*received {
	if outer == nil {
		return &r.sequels.unfollowed
	}
	return &outer.unfollowed
}

// expectNext is called when a failure with an entry is received.
func (r *Run) expectNext(f *received) {
	switch then := f.entry.Then; {
	case then == 0:
		list := r.unfollowedIn(f.call.outer)
		*list = append(*list, f)
	case f.replay != nil && !f.echo && !r.order.MadeAgain(then):
		if r.sequels.expected == nil {
			r.sequels.expected = map[journal.ID][]*received{}
		}
		r.sequels.expected[then] = append(r.sequels.expected[then], f)
		r.awaitFallback(f)
	}
}

// follow notes that a call comes after the failures so far.
func (r *Run) follow(c *call) {
	r.meet(c.sequelID())
	r.meet(c.failureID) // an older worker has stored that
	unfollowed := r.unfollowedIn(c.outer)
	for _, f := range *unfollowed {
		f.entry.Then = c.sequelID()
		r.journal.Changed(f.call.failureID)
	}
	*unfollowed = nil
}

// meet notes that the handler has made the call that is the Failure.Then of some failures.
func (r *Run) meet(then journal.ID) {
	for _, f := range r.sequels.expected[then] {
		if f.replay.copy != nil {
			r.trust(f)
			r.noteTests(f, f.replay.copy.Tests())
		}
		r.signalChange()
	}
	delete(r.sequels.expected, then)
	delete(r.sequels.fallbacks, then)
}

// sequelID identifies a call in Failure.Then. It is the same in all tries of the steps around the call.
func (c *call) sequelID() journal.ID {
	if c.kind == step || c.outer == nil {
		return c.failureID
	}
	return c.outer.inAllTries.Inner(letters[c.kind], c.name).Try(c.repeats)
}

// missed returns those of some failures whose next call this pass has not made.
func (r *Run) missed(among []*received) []*received {
	if len(r.sequels.expected) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(among), func(f *received) bool {
		return f.replay == nil || f.echo || !r.recorded(f) || r.sequels.expected[f.entry.Then] == nil
	})
}

// turn is what a function does instead of the expected call.
type turn struct {
	sleeps bool
	// passesOn means that it ends with that very failure, or with a panic.
	passesOn bool
}

// remedy returns what must happen if a function takes another turn after a failure, or nil if the pass may go on.
func (r *Run) remedy(f *received, t turn) func(*received) {
	switch {
	case f.replay.early:
		return r.awaitTimeout
	case r.onlySleeps(f, t) && !r.keeps(f):
		return r.drop
	}
	return r.remedyForCopy(f, t)
}

// awaitTimeout serves a handler that asks its context, and not the error, whether a call has timed out.
func (r *Run) awaitTimeout(f *received) {
	f.entry.Mode = journal.AwaitTimeout
	r.journal.Revised(f.call.failureID)
}

// onlySleeps reports whether a turn is that of a poller that uses one name in all rounds, and does not begin with the
// first: only sleeps have followed its failure, and the next one has a new name.
func (r *Run) onlySleeps(f *received, t turn) bool {
	return t.sleeps && !f.entry.Acted && !r.checkpoints.resumedAfter(f)
}

const earlierRound = "a step gets its failure from an earlier pass, and the handler then goes on differently: " +
	"if a loop continues at a checkpoint, add the round to the step's name"

// applyRemedy stops the pass if a turn needs a remedy, and reports that.
func (r *Run) applyRemedy(f *received, t turn) bool {
	remedy := r.remedy(f, t)
	if remedy != nil {
		remedy(f)
		r.stopped = true
	}
	return remedy != nil
}

// checkNewCall is called before a call begins that no earlier pass is known to have made. Beside other goroutines, it
// first gives those time to make the expected calls.
func (r *Run) checkNewCall(ctx context.Context, c *call) {
	if len(r.sequels.expected) == 0 {
		return
	}
	t := turn{sleeps: c.kind == sleep}
	matters := func(f *received) bool { return r.remedy(f, t) != nil }
	if r.journal.Parallel() || !c.origin.own() { // the calls of a group's goroutines may not have overlapped yet
		patience, cancel := context.WithTimeout(ctx, grace)
		defer cancel()
		for r.phase == live && slices.ContainsFunc(r.missed(r.failures.all), matters) && r.awaitChange(patience) {
		}
	}
	if r.phase != live || ctx.Err() != nil {
		return
	}
	for _, f := range r.missed(r.failures.all) {
		hasRemedy := r.applyRemedy(f, t)
		mayPoll := f.entry.Outlived || r.onlySleeps(f, t)
		if mayPoll && !hasRemedy && !f.entry.WaitTimeout {
			r.host.Warn(Warning{Name: f.name, Message: earlierRound, Unproven: true})
		}
		if r.stopped || r.journal.Parallel() {
			continue
		}
		f.turn = c.sequelID()
		if r.abandoned(f) {
			r.trust(f) // otherwise the next attempt, which replays this call, might run the step for its original
		} else {
			r.acceptTurn(f)
		}
	}
	clear(r.sequels.expected)
}

// checkEnd is called when the handler or the function of a step, which has got these failures, has ended with err. It
// reports whether that outcome is void.
func (r *Run) checkEnd(err error, panicked bool, among []*received) (void bool) {
	missed := r.missed(among)
	if len(missed) == 0 {
		return false
	}
	escaped := namedBy(err, among).possible()
	for _, f := range missed {
		passesOn := slices.Contains(escaped, f) || panicked && f.replay.copy.GaveAPart()
		if passesOn || err == nil && !r.journal.Parallel() {
			void = r.applyRemedy(f, turn{passesOn: passesOn}) || void
		}
	}
	return void
}
