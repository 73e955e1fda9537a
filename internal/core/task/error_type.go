package task

import (
	"strings"

	"reparto/internal/text/clip"
)

const (
	// MaxErrorType limits Failure.ErrorType, in bytes.
	MaxErrorType = 128
	// NoErrorType stands for a failure without a type, in queries and in groups of failures.
	NoErrorType = "-"
)

// CleanErrorType returns a worker's type of error in a form that a filter can name: on one line,
// without spaces around it, and of at most MaxErrorType bytes. The result does not keep s in memory.
func CleanErrorType(s string) string {
	s = strings.Join(strings.Fields(clip.Valid(s, MaxErrorType)), " ")
	if s == NoErrorType {
		return ""
	}
	return strings.Clone(s)
}

// ErrorType returns the type of the error that ended a task, or NoErrorType. It is empty if the task
// has a result, or has not ended.
func (r *Record) ErrorType() string {
	if !RetryableStates.Has(r.State) {
		return ""
	}
	if f := r.Outcome.Failure; f != nil && f.ErrorType != "" {
		return f.ErrorType
	}
	return NoErrorType
}
