package steps

import (
	"context"
	"hash/maphash"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/journal"
)

// Step returns the value of a step. If there is none yet, it saves that of f.
func (r *Run) Step(ctx context.Context, name string, f func(context.Context) ([]byte, error)) ([]byte, error) {
	c := newCall(ctx, step, name)
	c.names = []string{name}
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
func (r *Run) perform(ctx context.Context, c *call, f func(context.Context) ([]byte, error)) ([]byte, error) {
	if err := r.begin(ctx, c); err != nil {
		return nil, err
	}
	if err := r.awaitContact(ctx, c); err != nil {
		return nil, err
	}
	began := time.Now()
	inner, release := r.shield(ctx)
	defer release()
	var value []byte
	var err error
	inStep(func() {
		endLineage := r.beginLineage(ctx, c)
		defer endLineage()
		value, err = f(context.WithValue(inner, callKey{}, c))
	})
	if err := r.afterFunction(inner, c, err); err != nil {
		return nil, err
	}
	saved := &pb.Step{Name: c.name, Value: value, DurationMs: time.Since(began).Milliseconds()}
	if _, err := r.send(ctx, c.name, &pb.Save{Steps: []*pb.Step{saved}}); err != nil {
		return nil, err
	}
	return value, r.checkOutcome(c)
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
	if r.waits.over.Load() { // a value would come from a wait that is not over
		if len(r.failures.named(err, c.failures)) > 0 {
			return err // it may beat the suspension
		}
		return ErrSuspended
	}
	if r.phase == live && r.endsEarly(err, c.failures) {
		return r.block(r.host.Attempt, c, &wait{})
	}
	if err != nil {
		return err
	}
	c.saving = true
	r.saving++
	if c.retries { // otherwise a replay could give the value to an earlier try
		return r.commit(c, 0)
	}
	return nil
}

// checkOutcome fails the attempt if a step has succeeded after the handler had acted on its failure.
func (r *Run) checkOutcome(c *call) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	earlier := r.journal.Failure(c.id)
	r.journal.Forget(c.id)
	if earlier == nil || earlier.Mode != journal.RunAgain || !earlier.Acted {
		return nil
	}
	r.verdict = Misuse(c.name, reason.StepOutcomeChanged, "the handler had acted on this step's error, but did not "+
		"recognize its copy, so the step ran again and has succeeded: check what both branches have done, and test "+
		"errors with errors.Is or errors.As")
	return r.verdict
}

var contentSeed = maphash.MakeSeed()

// Checkpoint replaces the value of a checkpoint.
func (r *Run) Checkpoint(ctx context.Context, name string, value []byte) error {
	c := newCall(ctx, checkpoint, name)
	c.names = []string{name}
	if r.host.Observe != nil {
		c.content = maphash.Bytes(contentSeed, value)
	}
	return r.do(ctx, c, func() bool { return false }, func() error {
		if err := r.begin(ctx, c); err != nil {
			return err
		}
		_, err := r.send(ctx, name, &pb.Save{Steps: []*pb.Step{{Name: name, Value: value, Replace: true}}})
		return err
	})
}

// Saved returns the value of a checkpoint or a step.
func (r *Run) Saved(name string) (value []byte, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	e := r.saved[name]
	ok = e.kind == checkpoint || e.kind == step
	r.resumed = r.resumed || ok
	return e.value, ok
}

// Resumed reports whether Saved has returned a value.
func (r *Run) Resumed() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.resumed
}
