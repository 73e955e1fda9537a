package failure

import "errors"

// The errors of package worker that errors.Is finds in a StepError of their reason.
var (
	ErrWaitTimeout  = errors.New("the timeout of a wait has passed")
	ErrStepTimeout  = errors.New("the timeout of a step has passed")
	ErrInvalidValue = errors.New("a value does not fit its type")
)

// StepErrorType is the type of a failure that a worker.StepError has caused.
const StepErrorType = "*worker.StepError"
