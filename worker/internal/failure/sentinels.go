package failure

import "errors"

// The errors of package worker that errors.Is finds in a StepError of their reason.
var (
	ErrWaitTimeout  = errors.New("the timeout of a wait has passed")
	ErrStepTimeout  = errors.New("the timeout of a step has passed")
	ErrInvalidValue = errors.New("a value does not fit its type")
)

// The errors with which the SDK ends a handler, although that has not failed.
var (
	ErrSuspended = errors.New("the task is suspended: return this error, and the handler runs again after the wait")
	// ErrNotBegun makes a job give its task back.
	ErrNotBegun = errors.New("the worker lost contact before the task began")
)

// StepErrorType is the type of a failure that a worker.StepError has caused.
const StepErrorType = "*worker.StepError"
