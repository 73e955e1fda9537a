package task

import "bytes"

// Answer is the outcome that a caller gives a manual task.
type Answer struct {
	TaskID string
	// Function is that for which the caller's right was checked, and Attempt is the number that the
	// answer gets. So an answer that arrives twice does not end the task again after a retry.
	Function string
	Attempt  int
	// Principal is the caller's name as an owner; empty if callers are not identified.
	Principal string
	Result    []byte
	// JSONString is as in Outcome. It does not count when two answers are compared.
	JSONString bool
	Failure    *Failure // nil: the task succeeds
}

// IsOutcomeOf reports whether a task has ended with this answer, whoever gave it.
func (a *Answer) IsOutcomeOf(r *Record) bool {
	if a.Failure == nil {
		return r.State == Succeeded && bytes.Equal(a.Result, r.Outcome.Result)
	}
	f := r.Outcome.Failure
	return r.State == Failed && f != nil && f.Reason == a.Failure.Reason && f.Message == a.Failure.Message
}

// EarlyAnswerError refuses an answer to a task that still waits for something else.
type EarlyAnswerError struct{ WaitsFor string }

func (e *EarlyAnswerError) Error() string {
	return "the task takes no answer yet: it waits for " + e.WaitsFor + "; answer again after that"
}

// AwaitsAnswer reports whether a manual task has no outcome, and waits neither for its time nor for
// dependencies.
func (r *Record) AwaitsAnswer() bool {
	return r.Waits() == WaitAnswer
}
