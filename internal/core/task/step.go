package task

import (
	"fmt"
	"time"

	"reparto/gen/reason"
)

// Limits of a run.
const (
	MaxSteps    = 10_000 // names of one task
	MaxStepName = 128    // bytes
	MaxDepth    = 16     // see Parent.Depth
	// MaxSavedBytes is the default limit of Run.SavedBytes for a task that is Paged.
	MaxSavedBytes = 64 << 20
)

const (
	// ReasonSuspended ends an attempt whose handler waits. It is no failure.
	ReasonSuspended = string(reason.Suspended)
	// CancelParentFinished cancels a child.
	CancelParentFinished = string(reason.ParentFinished)
	// CancelParentSucceeded cancels a clean-up.
	CancelParentSucceeded = string(reason.ParentSucceeded)
)

// StepKind is the call that has saved a Step. The numbers are stored. The contract has the same, for all
// but the two kinds of children.
type StepKind uint8

// The kinds.
const (
	PlainStep StepKind = iota + 1
	Checkpoint
	Sleep
	ChildStep
	// Receipt records which signal a receive has taken, or that it has taken none.
	Receipt
	// Closing has closed the inbox.
	Closing
	// CleanUp is a child with Parent.CleanUp. Its parent never gets its outcome.
	CleanUp

	afterLastKind
)

func (k StepKind) String() string {
	return [...]string{"", "step", "checkpoint", "sleep", "child", "receive", "close_inbox", "clean-up"}[k]
}

// StartsTask reports whether the Value of such a step is the ID of a child.
func (k StepKind) StartsTask() bool { return k == ChildStep || k == CleanUp }

// TakesSignals reports whether such a step is saved by a Receive.
func (k StepKind) TakesSignals() bool { return k == Receipt || k == Closing }

// HasUserValue reports whether the Value of such a step comes from the handler, and so may be large.
func (k StepKind) HasUserValue() bool { return k == PlainStep || k == Checkpoint }

// Step is what a handler has saved under one name.
type Step struct {
	Name string
	Kind StepKind
	// Restart hides a name from the handler, so that it makes that call again. That retries a child, makes a new
	// clean-up, or begins a sleep anew.
	Restart bool
	// Handled says that the handler has begun a step after a wait had returned the failure of this child.
	Handled bool
	// Attempt and Number identify the request that has saved it.
	Attempt int32
	Number  uint32
	// Seen is how many names the task had when a wait first returned the failure of this child; 0: none has.
	Seen int32
	// Ended is by the wall clock. That of a sleep may be in the future. A child has that of its outcome, or of its
	// start if there is none or an older balancer has copied it.
	Ended time.Time
	Took  time.Duration
	// Digest is the Parent.Digest of a child, which has neither Number nor Took.
	Digest uint64
	// Value is the ID of a child; for a Receipt, see TakenSignal.
	Value []byte
	// Dropped is the length of a handler's Value that is only in the store.
	Dropped int
}

// Bytes returns about what the step adds to an assignment, without the outcome of a child.
func (s *Step) Bytes() int { return inputOverhead + len(s.Name) + len(s.Value) + s.Dropped }

// StaysFailed reports whether a retry keeps the failure of this child, because the handler has gone on after it. names
// is how many names the task has.
func (s *Step) StaysFailed(names int) bool { return s.Seen > 0 && (s.Handled || int(s.Seen) < names) }

// Suspend is a wait of a handler: for all or any of some children, for a time, or for a signal.
type Suspend struct {
	Children  []string
	Any       bool
	SleepName string
	Sleep     time.Duration
	Signals   []string
	// Error is that of the try before the sleep; see BackoffStep.
	Error TryError `json:",omitzero"`
}

// StepError refuses a request of a handler, or a signal or a retry of its task. Repeating it does not help.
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
	if !IsName(name) {
		return StepErrorf(reason.InvalidStep, "invalid name %.64q: give 1 to %d bytes of UTF-8 without control characters", name, MaxStepName)
	}
	return nil
}

// Suspended reports whether the attempt has ended because its handler waits.
func (a *Attempt) Suspended() bool { return a.Failure != nil && a.Failure.Reason == ReasonSuspended }

// AwaitsChildren reports whether the task is suspended until children end.
func (r *Record) AwaitsChildren() bool { return r.Waits().Has(WaitChildren) }

// EndMicros returns the end of a wait as the contract has it, where 0 stands for the zero time.
func EndMicros(end time.Time) int64 {
	if end.IsZero() {
		return 0
	}
	return end.UnixMicro()
}

// WaitEnd returns the EndMicros of a sleep or a receive, and 0 for other steps.
func (s *Step) WaitEnd() int64 {
	if s.Kind.HasUserValue() {
		return 0
	}
	return EndMicros(s.Ended)
}
