package steps

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/worker/internal/journal"
	"reparto/worker/internal/standin"
)

// replay is the failure of an earlier pass, as this one gets it.
type replay struct {
	copy   *standin.Copy
	cancel journal.Cancel
	// early means that the call's context had timed out then, and has not yet now.
	early bool
}

// panicText is the value of a panic, if that is no error. Its name is stored.
type panicText struct{ value any }

func (p panicText) Error() string { return fmt.Sprint(p.value) }

// PanicError returns the error that stands for the value of a panic.
func PanicError(value any) error {
	if err, ok := value.(error); ok {
		return err
	}
	return panicText{value}
}

func (p *replay) panicValue() any {
	if _, isText := errors.AsType[panicText](p.copy.Err); isText {
		return p.copy.Err.Error()
	}
	return p.copy.Err
}

// replay returns the recorded failure of a call. If a cancellation had ended the call, it first waits for that, and
// returns nil if none comes: the call must then do its work.
func (r *Run) replay(ctx context.Context, c *call, f *journal.Failure) *replay {
	r.mu.Lock()
	entry := *f
	if entry.Next == nil {
		r.expectOutcome(c)
	}
	r.mu.Unlock()
	p := &replay{copy: standin.Rebuild(entry.Error), cancel: entry.Cancel}
	if entry.Cancel == journal.NotCancelled {
		return p
	}
	deadline, limited := ctx.Deadline()
	if limited && entry.Cancel == journal.TimedOut && entry.Mode == journal.Replay {
		p.early = time.Until(deadline) > journal.Patience // each pass would take that long
	}
	if !p.early {
		select {
		case <-ctx.Done():
		case <-r.host.Attempt.Done():
		case <-time.After(entry.Took + journal.Patience):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if entry.Cancel == journal.Cancelled && ctx.Err() == nil {
		r.journal.Forget(c.id)
		r.order.Void(c.whole().id)
		return nil
	}
	if cause := context.Cause(ctx); cause != nil && standin.Text(cause) == p.copy.Err.Error() {
		p.copy.Err = cause
	}
	return p
}

// A copy of an error can't be exact, and a handler may treat it differently from the original. So a failure stays in
// doubt until the handler makes the call that came next in the earlier pass.

// doubt puts a replayed failure in doubt, unless this pass or an earlier one has shown that its copy will do.
func (r *Run) doubt(f *received) {
	then := f.entry.Then
	switch {
	case r.order.MadeAgain(then):
		r.setRehearsed(f)
	case !f.entry.Rehearsed || !f.entry.Acted || f.resumed:
		r.failures.doubts[then] = append(r.failures.doubts[then], f)
	}
}

// inDoubt returns those of some failures that are still in doubt.
func (r *Run) inDoubt(among []*received) (doubts []*received) {
	if len(r.failures.doubts) == 0 {
		return nil
	}
	for _, f := range among {
		if f.replay != nil && !f.echo && r.failures.doubts[f.entry.Then] != nil {
			doubts = append(doubts, f)
		}
	}
	return doubts
}

// trusted reports whether the handler's next call has changed for a reason other than the copy: it has read a
// checkpoint since, or has understood the copy, so that there must have been a deploy. A handler that only sleeps after
// a failure, or has read a checkpoint before, may be polling under new names instead.
func (r *Run) trusted(f *received) bool {
	if f.resumed {
		return false
	}
	return r.resumed || f.replay.copy.Recognized() && !f.replay.early && f.entry.Acted
}

// diverges reports whether a new call must not begin, because a failure is in doubt. Beside other goroutines, it
// first gives those time to make their next calls.
func (r *Run) diverges(ctx context.Context, c *call) bool {
	fs := &r.failures
	if len(fs.doubts) == 0 && len(r.misleading()) == 0 {
		return fs.diverged
	}
	suspects := func() []*received { return slices.DeleteFunc(r.inDoubt(fs.all), r.trusted) }
	leavesTrail := func() bool { return !r.trail.expects(c) && len(r.trail.missing) > 0 && len(r.misleading()) > 0 }
	if r.journal.Parallel() || !c.origin.own() { // the calls of a group's goroutines may not have overlapped yet
		patience, cancel := context.WithTimeout(ctx, grace)
		defer cancel()
		for r.phase == live && (len(suspects()) > 0 || leavesTrail()) && r.awaitChange(patience) {
		}
	}
	if r.phase != live || ctx.Err() != nil {
		return false
	}
	r.distrust(suspects())
	if !r.trail.expects(c) {
		r.judgeRehearsal()
	}
	if !r.journal.Parallel() {
		for _, f := range r.inDoubt(fs.all) {
			delete(fs.doubts, f.entry.Then)
			f.entry.Then = c.id
			r.journal.Changed(f.call.id)
		}
	}
	return fs.diverged
}

// endsEarly reports whether a function that has returned err has not understood one of the failures that it got.
func (r *Run) endsEarly(err error, among []*received) bool {
	doubts := r.inDoubt(among)
	if len(doubts) == 0 {
		return false
	}
	escaped := r.failures.named(err, among)
	doubts = slices.DeleteFunc(doubts, func(f *received) bool {
		return !slices.Contains(escaped, f) && (r.trusted(f) || r.journal.Parallel())
	})
	r.distrust(doubts)
	return len(doubts) > 0
}

// distrust makes later passes replay these failures more exactly, and ends this one.
func (r *Run) distrust(doubts []*received) {
	for _, f := range doubts {
		r.failures.diverged = true
		delete(r.failures.doubts, f.entry.Then)
		switch {
		case f.replay.early:
			f.entry.Mode = journal.AwaitTimeout
		case f.resumed:
			f.entry.Mode, f.entry.Acted = journal.RunAgain, false
			r.host.Warn(Warning{Name: f.call.name, Message: "the call after a failed step has changed with a checkpoint, so " +
				"the step runs again: if it must not, read the checkpoint after it"})
		default:
			f.entry.Mode = journal.RunAgain
			r.host.Warn(Warning{Name: f.call.name, Message: "after the saved error of a step, the handler did not do what " +
				"it did after the original, so the step runs again: test errors with errors.Is or errors.As, and not with " +
				"== or a type switch"})
		}
		r.journal.Changed(f.call.id)
	}
}
