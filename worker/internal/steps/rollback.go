package steps

// This file has the errors that a rollback cures, because today's code does not fit what the run has saved. A handler
// can catch them, unlike those of unreadable.go. If it does not, a job or a RetryPolicy retries the attempt, which
// leaves time for the rollback. No message here may advise a new name or --repeat: either could repeat a payment.

import (
	"fmt"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/worker/internal/failure"
)

// RollbackAdvice is the remedy for these errors. Bad data causes them too, so it names no culprit.
const RollbackAdvice = "roll back if a deploy has caused this; otherwise cancel the run"

// needsRollback returns such an error. problem goes into the log, so it must not quote a value.
func needsRollback(name string, why reason.Reason, problem string) error {
	return misfit(name, why, problem+": "+RollbackAdvice)
}

// misfit is needsRollback for a message that has its own advice.
func misfit(name string, why reason.Reason, message string) error {
	err := &Error{name, string(why), message}
	return failure.Wrap(err, failure.Error{Reason: string(why), Type: new(failure.StepErrorType), Rollback: err.Error()})
}

// HasHistory reports whether earlier attempts have saved anything. r may be nil.
func (r *Run) HasHistory() bool { return r != nil && r.hasHistory }

// DecodeResult is Decode for the result of a child. If a worker has written the result, a deploy may make it unfit.
// The answer to a manual child may just be malformed, so its error is final.
func DecodeResult[T any](r *Run, name string, result []byte) (T, error) {
	r.mu.Lock()
	isAnswer := r.contents.manual[name]
	r.mu.Unlock()
	if isAnswer {
		return Decode[T](name, result)
	}
	value, err := decode[T](result)
	if err == nil {
		return value, nil
	}
	problem := fmt.Sprintf("the child's result does not fit the type %T: %s", value, Misfit[T](err))
	if len(result) == 0 {
		problem = "the child has stored no result; to ignore the result of a job, call it through its field Job"
	}
	return value, needsRollback(name, reason.StepValueInvalid, problem)
}

// isFormerSleep reports whether the balancer has refused a name that only it knows: that of a sleep which is not over.
// The refusal of a step does not count, since its function has run, and each retry would run it again.
func isFormerSleep(s *pb.Save, answer *pb.Saved) bool {
	return answer.GetError().GetReason() == string(reason.StepNameReused) && len(s.GetSteps()) == 0
}

// withdraw drops the failures of steps that have only passed on the handler's error, if that needs a rollback. A
// deferred call may have made them kept ones, which the old code would then get again.
func (r *Run) withdraw(err error, escaped naming) {
	if failure.Combine(err).Rollback == "" {
		return
	}
	for _, f := range escaped.named {
		if r.recorded(f) && failure.Combine(f.err).Rollback != "" {
			r.drop(f)
		}
	}
}

// finalVerdict returns r.verdict, with a retry if a rollback helps and a rule asks for one. It may release r.mu.
func (r *Run) finalVerdict(exit Exit) error {
	err := r.verdict
	if failure.Combine(err).Rollback != "" {
		err = r.applyRetryRules(err)
	}
	if exit.LastAttempt || failure.Combine(err).Retry != failure.Yes {
		r.leaveToOperator()
	}
	return err
}

// AddRetryRule lets a middleware decide whether to retry an attempt that needs a rollback. The handler may swallow the
// error before it reaches the middleware, so Run.End passes that error to each registered rule directly. Register the
// innermost middleware's rule first. r may be nil.
func (r *Run) AddRetryRule(rule func(error) error) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retryRules = append(r.retryRules, rule)
}

// applyRetryRules releases r.mu meanwhile, since a rule may call the application.
func (r *Run) applyRetryRules(err error) error {
	rules := r.retryRules
	r.mu.Unlock()
	defer r.mu.Lock()
	for _, rule := range rules {
		err = rule(err)
	}
	return err
}
