package steps

// A step whose value the handler can't read has had its effect. If the handler took that error for the step's failure,
// its fallback would have the effect again. So the pass ends, and leaves the run as a rollback needs it.

import (
	"context"
	"fmt"

	"reparto/gen/reason"
	"reparto/worker/internal/failure"
)

const unreadableAdvice = "roll back the deploy, or make the type read the old value"

// Read is Decode for the value of a step or a checkpoint. If that is no T, it ends the pass as Unreadable does.
func Read[T any](ctx context.Context, r *Run, name string, saved []byte) (T, error) {
	value, err := decode[T](saved)
	if err != nil {
		problem := fmt.Sprintf("the saved value does not fit the type %T: %s", value, Misfit(err))
		return value, r.Unreadable(ctx, name, problem)
	}
	return value, nil
}

// Unreadable fails the attempt whatever the handler returns, and returns the error for the call. Later calls return
// ErrSuspended. Steps that run beside the call may finish. problem is logged, so it must not quote the value.
func (r *Run) Unreadable(ctx context.Context, name, problem string) error {
	why := string(reason.StepValueInvalid)
	err := failure.Wrap(&Error{name, why, fmt.Sprint(problem, ": ", unreadableAdvice)},
		failure.Error{Reason: why, Type: new(failure.StepErrorType), Unreadable: true})
	outer, _ := ctx.Value(callKey{}).(*call)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.spoilSteps(outer)
	if r.unreadable == nil {
		r.unreadable = err
		r.stop(err)
		r.order.Close()
		r.host.Warn(Warning{Name: name, Detail: problem, Always: true,
			Message: "the handler can't read what its run has saved, so the attempt ends: " + unreadableAdvice})
	}
	return err
}

// spoilSteps keeps the steps around the calling goroutine from being saved. outer is the step of its context.
func (r *Run) spoilSteps(outer *call) {
	for c := r.lineages.around(outer); c != nil; c = c.parent {
		c.spoiled = true
	}
}

// AddRetryRule notes a rule that the handler's errors pass, from the innermost to the outermost. End applies these to
// the error of Unreadable, which the handler may have swallowed. r may be nil.
func (r *Run) AddRetryRule(rule func(error) error) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retryRules = append(r.retryRules, rule)
}

// endUnreadable ends the pass without a change of the journal, as a crash would. It releases r.mu meanwhile.
func (r *Run) endUnreadable(exit Exit) Ending {
	err, rules := r.unreadable, r.retryRules
	r.mu.Unlock()
	defer r.mu.Lock()
	for _, rule := range rules {
		err = rule(err)
	}
	// A handler without a policy asks for its retries by itself.
	asked := failure.Combine(exit.Err)
	if asked.Retry == failure.Yes && failure.Combine(err).Retry == failure.Unset {
		err = &failure.Error{Err: err, Retry: failure.Yes, After: asked.After}
	}
	return Ending{Err: err}
}
