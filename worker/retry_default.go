package worker

import (
	"context"
	"reflect"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/steps"
)

// RetryByDefault returns h with the rule of a typed.Job: an error asks for another attempt, unless it comes from Fatal
// or Fail, or a RetryPolicy excludes it. The rule also applies to the middleware that Handlers.With adds to the result.
// After a timeout, the retry waits until h has returned; see Options.RetryWhileRunning.
func RetryByDefault(h Handler) Handler { return retrying{h}.handle }

type retrying struct{ next Handler }

func (r retrying) handle(ctx context.Context, t Task) ([]byte, error) {
	defer func() { steps.RunIn(ctx).AddRetryRule(retriedByDefault) }() // also after a panic
	result, err := r.next(ctx, t)
	return result, retriedByDefault(err)
}

func retriedByDefault(err error) error {
	if err == nil || VerdictOf(err).Suspended {
		return err
	}
	err = failure.Finite(err)
	if failure.Combine(err).RetryByDefault == failure.Unset { // otherwise a wrapper further in has decided
		err = &failure.Error{Err: err, RetryByDefault: failure.Yes}
	}
	return err
}

// isJob reports whether h came from RetryByDefault. It compares code pointers, which are equal for all values of one
// method.
func isJob(h Handler) bool {
	return reflect.ValueOf(h).Pointer() == reflect.ValueOf(retrying{}.handle).Pointer()
}

// inheritRetries applies RetryByDefault to a wrapper if the handler inside it came from RetryByDefault. A middleware
// may fail without calling that handler, so its error can't show this.
func inheritRetries(inner, wrapper Handler) Handler {
	if isJob(inner) && wrapper != nil { // Run refuses nil
		return RetryByDefault(wrapper)
	}
	return wrapper
}
