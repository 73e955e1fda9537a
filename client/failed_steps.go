package client

import (
	"time"

	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

// FailedStep is a step whose error the handler has caught.
type FailedStep struct {
	Name      string `json:"name"`
	ErrorType string `json:"error_type"`
	// Message has the first 256 bytes of the error's text.
	Message string `json:"message"`
	Tries   int    `json:"tries"`
	// Failed is when the balancer learned of it, and Attempt in which attempt.
	Failed  time.Time `json:"fail_time"`
	Attempt int       `json:"attempt"`
	// Kept means that later attempts get the same error, and don't call the step; see RetryOptions.Repeat.
	Kept bool `json:"kept"`
}

// Repeat selects failed steps for RetryOptions. Saved steps stay, also those with which the handler has made up for
// a failure: if it has paid in another way, a repeat pays twice.
type Repeat struct {
	// All selects each failed step of the task, but none of its children.
	All bool
	// Steps has at most 100 names. One that is of no failed step gets STEP_NOT_FOUND.
	Steps []string
}

func failedStepsOf(steps []*pb.FailedStep) (all []FailedStep) {
	for _, s := range steps {
		all = append(all, FailedStep{
			Name: s.GetName(), ErrorType: s.GetErrorType(), Message: s.GetMessage(), Tries: int(s.GetTries()),
			Failed: convert.Time(s.GetFailTime()), Attempt: int(s.GetAttempt()), Kept: s.GetKept(),
		})
	}
	return all
}
