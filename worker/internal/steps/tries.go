package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"time"

	"reparto/gen/reason"
	"reparto/internal/text/clip"
	"reparto/worker/internal/failure"
	"reparto/worker/internal/journal"
	"reparto/worker/internal/standin"
)

const (
	maxAttempts                       = 100
	defaultBackoff, defaultMaxBackoff = time.Second, time.Hour
	// longestPause is the longest that a handler waits for a try in its slot.
	longestPause = time.Second
)

// Options has the fields of worker.StepOptions.
type Options struct {
	Attempts            int
	Backoff, MaxBackoff time.Duration
	Timeout             time.Duration
	RetryOn             []error
	RetryIf             func(error) bool
	RepeatFailure       bool
	Decision            bool
}

func (o *Options) validate(name string) error {
	var fault string
	switch {
	case o.Attempts < 0 || o.Attempts > maxAttempts:
		fault = fmt.Sprintf("Attempts is %d: give 1 to %d", o.Attempts, maxAttempts)
	case min(o.Backoff, o.MaxBackoff, o.Timeout) < 0:
		fault = "Backoff, MaxBackoff or Timeout is negative: give a time above 0, or leave it out"
	case o.MaxBackoff != 0 && o.MaxBackoff < o.Backoff:
		fault = fmt.Sprintf("MaxBackoff (%v) is below Backoff (%v): raise it, or leave it out", o.MaxBackoff, o.Backoff)
	case slices.Contains(o.RetryOn, nil):
		fault = "RetryOn has a nil error: remove it"
	case o.RepeatFailure && o.Decision:
		fault = "RepeatFailure and Decision contradict each other: remove one"
	default:
		return nil
	}
	return Misuse(name, reason.InvalidStep, fault)
}

// retries reports whether an error of the step's function deserves another try.
func (o *Options) retries(err error) bool {
	e := failure.Combine(err)
	switch {
	case e.Snooze || e.Abandon || e.Retry == failure.No || errors.Is(err, ErrSuspended):
		return false
	case e.Retry == failure.Yes || errors.Is(err, failure.ErrStepTimeout):
		return true
	case e.Reason != "":
		return false
	case len(o.RetryOn) == 0 && o.RetryIf == nil:
		return true
	}
	defer standin.Unnoticed(err)()
	matches := func(target error) bool { return errors.Is(err, target) }
	return slices.ContainsFunc(o.RetryOn, matches) || o.RetryIf != nil && o.RetryIf(err)
}

// pauseAfter returns the time between a try that has failed with err and the next one.
func (o *Options) pauseAfter(number int, err error) time.Duration {
	if asked := failure.Combine(err).After; asked > 0 {
		return asked
	}
	first := cmp.Or(o.Backoff, defaultBackoff)
	longest := cmp.Or(o.MaxBackoff, max(defaultMaxBackoff, first))
	if doublings := number - 1; first <= longest>>doublings {
		return first << doublings
	}
	return longest
}

// try is one call in the loop of a step over its name. Only the step's goroutine uses it until the call has returned.
type try struct {
	options *Options
	// before is the try that has failed before this one, or nil.
	before *try
	number int // from 1
	call   *call
	// lastError is the text of the error of before.
	lastError string
	// next is what follows its failure. If it is nil, the handler gets the error.
	next *journal.NextTry
	// planned means that next is from this pass.
	planned bool
}

// planNext decides whether another try follows a function that has returned err. The journal keeps that, so a
// replay does not depend on the copy of the error.
func (r *Run) planNext(ctx context.Context, c *call, err error) {
	t := c.try
	if t.number >= t.options.Attempts || ctx.Err() != nil || r.waits.over.Load() || !t.options.retries(err) {
		return
	}
	t.next = &journal.NextTry{Pause: min(t.options.pauseAfter(t.number, err), journal.LongestPause)}
	t.planned = true
	if t.next.Pause > longestPause {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.chooseSleep(c.name, t)
	}
}

// chooseSleep gives the pause after a try the first sleep that is free.
func (r *Run) chooseSleep(step string, t *try) {
	t.next.Sleep = t.number
	for r.isSpent(pauseName(step, t.next.Sleep)) {
		t.next.Sleep++
	}
}

// isSpent reports whether a sleep belongs to an earlier round of tries. Without room in the journal, each pass begins with the
// first try, so the sleeps of earlier passes belong to this round.
func (r *Run) isSpent(pause string) bool {
	return r.used[pause] || r.saved[pause].kind == sleep && !r.host.Dry && !r.journal.Full()
}

var pauseSuffix = regexp.MustCompile(`.~retry/\d+$`)

func pauseName(step string, number int) string {
	return derivedName(step, fmt.Sprint("~retry/", number))
}

// sleepAfter returns nil once a long pause after a try is over. failed is the error of that try.
func (r *Run) sleepAfter(ctx context.Context, step string, t *try, failed error) error {
	if t.next.Sleep == 0 {
		return nil
	}
	if err := r.storeTry(ctx, step, t); err != nil {
		return err
	}
	c := newCall(ctx, sleep, pauseName(step, t.next.Sleep))
	c.first = t.call.whole()
	wait := sleepFor(c.name, t.next.Pause)
	wait.ErrorType, wait.ErrorMessage = failure.TypeOf(failed), clip.Valid(standin.Text(failed), maxReportLen)
	return r.sleep(ctx, c, wait)
}

// storeTry stores the failure of a new try before its sleep. If the journal turns out to be full, each pass would
// begin with the first try and choose another sleep, and the step would never run out of tries.
func (r *Run) storeTry(ctx context.Context, name string, t *try) error {
	if !t.planned {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.commit(newCall(ctx, step, name), 0); err != nil {
		return err
	}
	if r.journal.Full() {
		r.chooseSleep(name, t)
	}
	return nil
}

// pauseBefore waits for the end of a short pause. That is a part of the next try's call, so the step counts as
// running, and a wait beside it does not suspend the handler.
func (r *Run) pauseBefore(ctx context.Context, c *call) error {
	before := c.try.before
	if before == nil || before.next.Sleep != 0 || r.host.Hurries {
		return nil
	}
	select {
	case <-time.After(before.next.Pause):
		return nil
	case <-ctx.Done():
	case <-r.host.Attempt.Done():
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.interruption(r.refused(ctx, c))
}

// limit returns the context for the step's function, and the error with which that ends after the step's timeout.
func (t *try) limit(ctx context.Context, name string) (_ context.Context, cancel func(), late error) {
	d := t.options.Timeout
	if d == 0 {
		return ctx, func() {}, nil
	}
	late = timedOut(name, reason.StepTimeout, fmt.Sprintf("try %d has not ended within %v", t.number, d))
	ctx, cancel = context.WithTimeoutCause(ctx, d, late)
	return ctx, cancel, late
}

// keepTry notes the failure of a try that another one follows. The handler does not get it, so it is forgotten only
// together with that of the last try.
func (r *Run) keepTry(c *call, savedError []byte) {
	if savedError != nil {
		r.journal.Forget(c.failureID) // a deploy may have added tries to a step that runs again
		r.journal.Fail(c.failureID, c.group, &journal.Failure{Note: journal.Note{Name: c.name}, Error: savedError, Next: c.try.next})
	}
}

// passTries notes that no try of a step makes a further call. An earlier pass may have needed more tries.
func (r *Run) passTries(c *call) {
	first := c.whole()
	if first.try == nil {
		return
	}
	for n := 1; n < first.try.options.Attempts; n++ {
		r.order.PassInside(first.group.Try(first.repeats + n))
	}
}
