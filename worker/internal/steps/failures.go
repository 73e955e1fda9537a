package steps

import (
	"context"
	"errors"
	"slices"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
)

// received is a failure that the handler, or the function of a step, has got in this pass.
type received struct {
	// call is nil for the failure of a child, which needs no entry in the journal.
	call *call
	// name is that of the call or the child.
	name string
	err  error
	// key is that of err. It is nil if err is that of a sibling, whose failure has cancelled the call.
	key any
	at  int // Run.clock
	// entry is nil if the journal has none.
	entry *journal.Failure
	// replay is nil if it has happened in this pass.
	replay *replay
	// age is that of a replayed entry.
	age journal.Age
	// hasOverdue and suspects are the results of Run.forget and of suspects for the failures inside a step.
	hasOverdue bool
	suspects   []*received
	// echo means that a cancellation without a deadline has ended the call.
	echo bool
	// handled means that the handler has begun something of another name since.
	handled bool
	// enclosed means that a step around the call has ended, whose outcome the handler gets instead.
	enclosed bool
	// passedOn is the result of uncaught for the error of a step's function.
	passedOn *received
	// turn is the new call that has followed in place of entry.Then, until the journal has it; otherwise 0.
	turn journal.ID
	// followsRetry means that it is from before a retry, and that an earlier step has only now succeeded. The handler may
	// then take another branch without a deploy.
	followsRetry bool
}

// failures has those of a pass. The run's mutex guards it.
type failures struct {
	all []*received
	// unhandled are those with an entry that are not handled, and unacted those whose entries lack Acted.
	unhandled, unacted []*received
	// children counts those of children, and handledChildren is that count at the last Save.handles_children.
	children, handledChildren int
	// causes caches the results of isCause, by key.
	causes map[any]bool
}

// add notes a failure that a call inside outer, or else the handler, gets.
func (r *Run) add(f *received, outer *call) {
	fs := &r.failures
	r.clock++
	f.at = r.clock
	if !f.echo || !fs.isCause(f.err) {
		f.key = keyOf(f.err)
	}
	if !f.echo {
		delete(fs.causes, f.key)
	}
	fs.all = append(fs.all, f)
	for ; outer != nil; outer = outer.outer {
		outer.failures = append(outer.failures, f)
	}
}

// Failed notes that a call gives the handler err for an outcome that the task has, such as the failure of a child.
// name is that of the outcome. It returns err.
func (r *Run) Failed(ctx context.Context, name string, err error) error {
	if err == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	outer, _ := ctx.Value(callKey{}).(*call)
	r.add(&received{name: name, err: err}, outer)
	if r.saved[name].kind == child {
		r.failures.children++
	}
	return err
}

// handleChildren is called before the function of a step. It saves that the handler goes on after the failures of its
// children, since the step may have its effect and yet save nothing.
func (r *Run) handleChildren(ctx context.Context, step string) error {
	r.mu.Lock()
	got, handled := r.failures.children, r.failures.handledChildren
	r.mu.Unlock()
	if got == handled {
		return nil
	}
	if _, err := r.send(ctx, step, &pb.Save{HandlesChildren: true}); err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failures.handledChildren = max(r.failures.handledChildren, got)
	return nil
}

// fail notes the failure of a call. savedError is nil unless it is new, and the journal is kept.
func (r *Run) fail(ctx context.Context, c *call, o outcome, savedError []byte) {
	f := &received{call: c, name: c.name, err: o.err, replay: o.replay, entry: r.journal.Failure(c.failureID)}
	if len(c.failures) > 0 {
		inner := namedBy(o.err, c.failures)
		f.passedOn = r.uncaught(inner)
		f.suspects = suspects(inner)
		f.hasOverdue = r.forget(c.failures)
	}
	if c.try != nil && c.try.next != nil {
		r.keepTry(c, savedError)
		return
	}
	cancel := c.cancellation(ctx)
	if o.replay != nil {
		cancel, f.age = o.replay.cancel, o.replay.age
	}
	f.echo, c.ended = cancel == journal.Cancelled, time.Now()
	r.add(f, c.outer)
	if savedError != nil && c.kind != checkpoint {
		r.host.Originals.Keep(r.place(c), savedError, o.err)
		if f.entry == nil {
			r.recordFailure(f, &journal.Failure{Error: savedError, Panicked: o.panicked, Cancel: cancel})
		}
	}
	if f.entry == nil {
		return
	}
	f.handled = f.entry.Acted
	if !f.handled {
		r.failures.unhandled = append(r.failures.unhandled, f)
		r.failures.unacted = append(r.failures.unacted, f)
	}
	r.expectNext(f)
}

// cancellation returns whether the end of its context has ended a call, and why.
func (c *call) cancellation(ctx context.Context) journal.Cancel {
	switch {
	case !c.cancelled:
		return journal.NotCancelled
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return journal.TimedOut
	}
	return journal.Cancelled
}

func (r *Run) recordFailure(f *received, entry *journal.Failure) {
	c := f.call
	f.entry, entry.Name = entry, c.name
	entry.WaitTimeout = errors.Is(f.err, failure.ErrWaitTimeout)
	entry.Took = min(time.Since(c.began), journal.LongestTook)
	r.journal.Fail(c.failureID, c.group, entry)
	if c.kind == step && !f.echo {
		r.reports.failed = append(r.reports.failed, f)
	}
}

// handle notes that the handler begins a call after the failures so far.
func (r *Run) handle(c *call) {
	acted := func(f *received) {
		f.entry.Acted = true
		r.journal.Changed(f.call.failureID)
	}
	fs := &r.failures
	if n := len(fs.unacted); n > 0 && !r.journal.Parallel() &&
		fs.unacted[0].call.group == c.group && fs.unacted[n-1].call.group == c.group {
		return // a loop over one name, which may have thousands of rounds
	}
	fs.unhandled = takeOthers(fs.unhandled, c, func(f *received) {
		f.handled = true
		if f.entry.WaitTimeout {
			acted(f)
		}
	})
	if c.kind != sleep && c.kind != checkpoint {
		fs.unacted = takeOthers(fs.unacted, c, acted)
	}
}

// takeOthers passes the failures of other names than that of a call to take, and returns the rest.
func takeOthers(list []*received, c *call, take func(*received)) []*received {
	return slices.DeleteFunc(list, func(f *received) bool {
		if f.call.group != c.group {
			take(f)
		}
		return f.call.group != c.group
	})
}

// recorded reports whether the journal still has a failure.
func (r *Run) recorded(f *received) bool {
	return f.entry != nil && r.journal.Failure(f.call.failureID) == f.entry
}

// isCause reports whether the error of a cancellation names a failure. All siblings ask that for the same error.
func (fs *failures) isCause(err error) bool {
	key := keyOf(err)
	is, known := fs.causes[key]
	if !known && len(fs.all) > 0 {
		is = len(findNamed(err, fs.all).possible()) > 0
		if fs.causes == nil {
			fs.causes = map[any]bool{}
		}
		fs.causes[key] = is
	}
	return is
}
