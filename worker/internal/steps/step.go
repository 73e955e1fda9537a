package steps

import (
	"cmp"
	"context"
	"errors"
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/stopped"
	"reparto/worker/internal/standin"
)

// Step returns the value of a step. If there is none yet, it saves that of f.
func (r *Run) Step(ctx context.Context, name string, o Options, f Function) ([]byte, error) {
	if err := o.validate(name); err != nil {
		return nil, err
	}
	o.Decision = o.Decision || !o.RepeatFailure && !r.host.RepeatsFailures
	for t := (&try{options: &o, number: 1}); ; {
		value, err := r.tryStep(ctx, name, t, f)
		if t.next == nil {
			return value, err
		}
		if err := r.sleepAfter(ctx, name, t, err); err != nil {
			r.NoteStop(ctx, err)
			return nil, err
		}
		t = &try{options: &o, before: t, number: t.number + 1, lastError: standin.Text(err)}
	}
}

// Function is the function of a step.
type Function func(context.Context) ([]byte, error)

func (r *Run) tryStep(ctx context.Context, name string, t *try, f Function) ([]byte, error) {
	c := newCall(ctx, step, name)
	c.names, c.try, c.source.Step = []string{name}, t, name
	t.call = c
	if t.before != nil {
		c.first = t.before.call.whole()
	}
	var value []byte
	done := func() bool {
		e, saved := r.saved[name]
		value = e.value
		return saved
	}
	err := r.do(ctx, c, done, func() (err error) {
		value, err = r.perform(ctx, c, f)
		return err
	})
	return value, err
}

// perform calls the function of a step, and saves its value.
func (r *Run) perform(ctx context.Context, c *call, f Function) ([]byte, error) {
	if err := r.begin(ctx, c); err != nil {
		return nil, err
	}
	if err := r.handleChildren(ctx, c.name); err != nil {
		return nil, err
	}
	untrack := r.track(c)
	defer untrack()
	if err := r.pauseBefore(ctx, c); err != nil {
		return nil, err
	}
	if err := r.awaitContact(ctx, c); err != nil {
		return nil, err
	}
	began := time.Now()
	value, err := r.callFunction(ctx, c, f)
	if err != nil {
		return nil, err
	}
	saved := &pb.Step{Name: c.name, Value: value, DurationMs: time.Since(began).Milliseconds()}
	if _, err := r.send(ctx, c.name, &pb.Save{Steps: []*pb.Step{saved}}); err != nil {
		return nil, err
	}
	return value, r.checkOutcome(c)
}

// callFunction returns the value that must be saved, or the error of this try.
func (r *Run) callFunction(ctx context.Context, c *call, f Function) (value []byte, err error) {
	shielded, release := r.shield(ctx)
	defer release()
	limited, cancel, late := c.try.limit(shielded, c.name)
	defer cancel()
	inStep(func() {
		endLineage := r.beginLineage(ctx, c)
		defer endLineage()
		value, err = f(context.WithValue(limited, callKey{}, c))
	})
	if err != nil {
		stopped.HasEnded(r.host.Attempt) // waits if the function has noticed the deadline first
	}
	isLate := late != nil && errors.Is(context.Cause(limited), late)
	verdict := r.afterFunction(shielded, c, err)
	if err == nil || errors.Is(verdict, ErrSuspended) || r.waits.over.Load() {
		return value, verdict
	}
	if isLate {
		verdict = late
	}
	r.planNext(ctx, c, verdict)
	return nil, verdict
}

func (r *Run) awaitContact(ctx context.Context, c *call) error {
	if r.host.Contact == nil {
		return nil
	}
	err := r.host.Contact(ctx, c.name)
	if err == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.cancelled = ctx.Err() != nil
	return r.interruption(err)
}

// afterFunction returns the error of a step whose function has returned err. nil: its value must be saved.
func (r *Run) afterFunction(ctx context.Context, c *call, err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	c.cancelled = ctx.Err() != nil
	if c.spoiled && r.unreadable == nil {
		return cmp.Or(err, context.Cause(r.host.Attempt))
	}
	if c.spoiled {
		return ErrSuspended
	}
	if r.waits.over.Load() { // a value would come from a wait that is not over
		if len(namedBy(err, c.failures).possible()) > 0 {
			return err // it may beat the suspension
		}
		return ErrSuspended
	}
	if r.phase == live && r.checkEnd(err, false, c.failures) {
		return r.block(r.host.Attempt, c, &wait{})
	}
	if err != nil {
		return err
	}
	if len(r.sequels.fallbacks) == 0 {
		r.sequels.hasNewValue = true
	}
	c.saving = true
	r.saving++
	if c.retries { // otherwise a replay could give the value to an earlier try
		r.mark(c)
		return r.commit(c, 0)
	}
	return nil
}
