package admission

import "time"

// Refusal is the error for a call or a task that is not admitted.
type Refusal struct {
	Kind Kind
	// Reason identifies the refusal for programs. It is the same at every border.
	Reason  string
	Message string
	// RetryAfter is the time after which a retry may succeed; 0: a retry does not help.
	RetryAfter time.Duration
	// Principal is the principal that lacks a right; empty for other refusals.
	Principal string
}

func (r *Refusal) Error() string { return r.Message }

// Kind classifies refusals by what the caller can do. Each border maps it to a code.
type Kind uint8

// The kinds of refusals.
const (
	Unauthenticated Kind = iota + 1 // use other credentials
	Denied                          // ask an administrator for the right
	OverLimit                       // have fewer calls or tasks open, or submit more slowly
	Unavailable                     // try again later
)

// retryHint is the delay suggested to callers when a retry may succeed.
const retryHint = 500 * time.Millisecond
