package steps

// This file handles a step's saved result that can't be decoded, for example because a deploy has changed its type. The
// handler must not mistake that for a failure of the step, or it might do the work again, such as a payment. So the SDK
// fails the attempt, and leaves the saved state unchanged. After a rollback, the old code can continue.

import (
	"context"
	"fmt"

	"reparto/gen/reason"
	"reparto/internal/wire/argument"
	"reparto/worker/internal/failure"
)

const unreadableAdvice = "make the type read the old value, or " + RollbackAdvice

// Read decodes the saved value of a step or a checkpoint. If the value does not fit T, the whole attempt fails, even if
// the handler ignores the returned error.
func Read[T any](ctx context.Context, r *Run, name string, saved []byte) (T, error) {
	value, err := decode[T](saved)
	if err != nil {
		problem := fmt.Sprintf("the saved value does not fit the type %T: %s", value, Misfit[T](err))
		return value, r.Unreadable(ctx, name, problem)
	}
	return value, nil
}

// Unreadable records that the value saved as `name` can't be decoded, and returns the error to give the handler. The
// attempt then fails whatever the handler returns. Steps that are already running may finish, and new steps return
// ErrSuspended. `problem` goes into the log, so it must not quote the value.
func (r *Run) Unreadable(ctx context.Context, name, problem string) error {
	return r.refuseValue(ctx, fmt.Sprint(problem, ": ", unreadableAdvice), Warning{
		Name: name, Detail: problem, Always: true,
		Message: "the handler can't read what its run has saved, so the attempt ends: " + unreadableAdvice,
	})
}

// CheckSavable is called before a T is made or saved. If JSON would lose its data, the attempt fails as after
// Unreadable. So the handler can't take that for a failure of the work, and a job continues once its type is mended.
func CheckSavable[T any](ctx context.Context, r *Run, name string) error {
	err := argument.CheckRoundTrip[*T]()
	if err == nil {
		return nil
	}
	return r.refuseValue(ctx, "the value can't be saved: "+err.Error(), Warning{
		Name: name, Detail: err.Error(), Message: "the handler can't save a value of this type, so the attempt ends",
	})
}

// refuseValue fails the attempt with STEP_VALUE_INVALID and this message, and logs the warning.
func (r *Run) refuseValue(ctx context.Context, message string, w Warning) error {
	why := string(reason.StepValueInvalid)
	err := failure.Wrap(&Error{w.Name, why, message},
		failure.Error{Reason: why, Type: new(failure.StepErrorType), Unreadable: true})
	outer, _ := ctx.Value(callKey{}).(*call)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spoilSteps(outer)
	if r.unreadable == nil {
		r.unreadable = err
		r.stop(err)
		r.order.Close()
		r.host.Warn(w)
	}
	return err
}

// spoilSteps marks the steps inside which a decoding error has occurred, so that they don't save their results. Such a
// step might catch the error of a nested step and return a fallback value, which later attempts would then reuse.
// `outer` is the step that the caller's context belongs to, or nil.
func (r *Run) spoilSteps(outer *call) {
	for c := r.lineages.around(outer); c != nil; c = c.parent {
		c.spoiled = true
	}
}

// endUnreadable ends an attempt that could not decode a saved value. It skips saving the run journal (the errors that
// the handler has caught, and the order in which its calls ended), so the next attempt resumes as after a crash. It
// releases r.mu while the functions from AddRetryRule decide whether to retry.
func (r *Run) endUnreadable(exit Exit) Ending {
	err := r.applyRetryRules(r.unreadable)
	// The attempt fails with the decoding error (err), which replaces the error that the handler has returned
	// (exit.Err). If the handler's error asked for a retry, copy that request and its delay to err. But if one of the
	// rules has already marked err as retryable or as final, keep that mark.
	asked := failure.Combine(exit.Err)
	if asked.Retry == failure.Yes && failure.Combine(err).Retry == failure.Unset {
		err = &failure.Error{Err: err, Retry: failure.Yes, After: asked.After}
	}
	return Ending{Err: err}
}
