package task

import (
	"fmt"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"reparto/gen/reason"
)

// Limits of a run.
const (
	MaxSteps    = 10_000 // names of one task
	MaxStepName = 128    // bytes
	MaxDepth    = 16     // see Parent.Depth
)

const (
	// ReasonSuspended ends an attempt whose handler waits. It is no failure.
	ReasonSuspended = string(reason.Suspended)
	// CancelParentFinished cancels a child.
	CancelParentFinished = string(reason.ParentFinished)
)

// StepKind is the call that has saved a Step. The numbers are stored, and the first three are those of
// the contract.
type StepKind uint8

// The kinds.
const (
	PlainStep StepKind = iota + 1
	Checkpoint
	Sleep
	ChildStep
)

func (k StepKind) String() string { return [...]string{"", "step", "checkpoint", "sleep", "child"}[k] }

// Step is what a handler has saved under one name.
type Step struct {
	Name string
	Kind StepKind
	// Restart hides a child from the handler, so that it starts it again. That retries the child.
	Restart bool
	// Attempt and Number identify the request that has saved it.
	Attempt int32
	Number  uint32
	// Seen is how many names the task had when a wait first returned the failure of this child; 0: none has.
	Seen int32
	// Ended is by the wall clock. That of a sleep may be in the future.
	Ended time.Time
	Took  time.Duration
	// Digest is the Parent.Digest of a child, which has neither Number nor Took.
	Digest uint64
	// Value is the ID of a child.
	Value []byte
}

// Bytes returns about what the step adds to an assignment, without the outcome of a child.
func (s *Step) Bytes() int { return inputOverhead + len(s.Name) + len(s.Value) }

// Suspend is a wait of a handler: for all or any of some children, or else for a time.
type Suspend struct {
	Children  []string
	Any       bool
	SleepName string
	Sleep     time.Duration
}

// StepError refuses a request of a handler. Repeating it does not help.
type StepError struct {
	Reason  reason.Reason
	Message string
}

func (e *StepError) Error() string { return e.Message }

// StepErrorf returns a *StepError.
func StepErrorf(why reason.Reason, format string, args ...any) error {
	return &StepError{why, fmt.Sprintf(format, args...)}
}

// CheckStepName returns a *StepError unless name is UTF-8 of 1 to 128 bytes, without control characters.
func CheckStepName(name string) error {
	if name == "" || len(name) > MaxStepName || !utf8.ValidString(name) || strings.ContainsFunc(name, unicode.IsControl) {
		return StepErrorf(reason.InvalidStep, "invalid name %.64q: give 1 to %d bytes of UTF-8 without control characters", name, MaxStepName)
	}
	return nil
}

// Suspended reports whether the attempt has ended because its handler waits.
func (a *Attempt) Suspended() bool { return a.Failure != nil && a.Failure.Reason == ReasonSuspended }

// AwaitsChildren reports whether the task is suspended until children end.
func (r *Record) AwaitsChildren() bool { return r.Waits().Has(WaitChildren) }
