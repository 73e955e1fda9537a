package task

import (
	"slices"
	"time"
)

// Record is the stored state of a durable task: all that a restarted balancer and a
// client that reconnects need.
type Record struct {
	// Task is the task as it was enqueued. Payload and Metadata are nil if the reader did
	// not ask for them, or if they have not changed.
	Task
	// PayloadBytes is the size of the Payload, even if that is nil.
	PayloadBytes int
	// Seq orders the tasks of a Journal by when they were accepted; but see Journal.Merged.
	Seq      uint64
	Journal  Journal
	Enqueued time.Time
	State    State
	// Graced says that the expiry grace has moved the Deadline since the record was read. It is not stored.
	Graced bool
	// Abandoned says that the task is a child, and its parent had ended when it was read. It is not stored.
	Abandoned bool
	// Damage is why parts of the task could not be read; nil if it is whole. It is not stored. An
	// unfinished task with Damage must fail.
	Damage error
	// Due is when a SCHEDULED task may run, or since when a QUEUED task has been waiting. For a RUNNING task, see
	// crash_lifetime.go in package balance. Don't compare Due with the Deadline: call NeverDue.
	Due time.Time
	// FailedAttempts count against MaxAttempts. LostAttempts are all attempts that were
	// lost with their worker; CountedLost is how many of them count against the
	// balancer's limit.
	FailedAttempts, LostAttempts, CountedLost int
	// Attempts are the last MaxAttemptsKept attempts, oldest first. The slice of a Record
	// must not be modified.
	Attempts []Attempt
	// ListedAttempt stands for Attempts in a listing; use LastAttempt.
	ListedAttempt AttemptTimes
	// Outcome, Finished and ForgetAt are set once State is terminal.
	Outcome  Outcome
	Finished time.Time
	ForgetAt time.Time
}

// Journal names a node journal, and so the balancer that holds a task, in a store that several balancers
// share. A balancer holds its own journal and those that it took over. Stores for a
// single balancer save the Journal without interpreting it.
//
// The zero Journal means the balancer's own; a shared store fills it in.
type Journal struct {
	// ID changes only while the task is not running: if it is retried by hand, if its home is handed over, or if its
	// node journal is merged into another.
	ID uint32
	// Epoch counts the balancers that have held the node journal. A shared store rejects the
	// Write of a balancer with an outdated epoch.
	Epoch uint32
	// Merged means that the node journal has received the tasks of others. Several balancers have numbered its tasks,
	// so Record.Seq alone does not say which of two is older.
	Merged bool `json:",omitempty"`
}

// ReplacedMark is added to Record.CountedLost if a newer task of the key has started while this one
// ran, so that it gets no further attempt. Every release can read and keep it there.
const ReplacedMark = 1 << 24

// MaxAttemptsKept is the maximum number of attempts in a record.
const MaxAttemptsKept = 100

// Attempt is one assignment of a durable task to a worker.
type Attempt struct {
	Number         int
	Token          uint64
	WorkerID       string
	Principal      string    // of the worker, or of the answer to a manual task; empty if principals are not distinguished
	Started, Ended time.Time // Ended is zero while it runs
	// Failure is why the attempt ended without a result; nil otherwise.
	Failure *Failure
}

// AttemptTimes is what a listing has of an attempt.
type AttemptTimes struct {
	Number         int
	Started, Ended time.Time // Ended is zero while it runs
}

// LastAttempt returns the task's last attempt, which is zero if it has none.
func (r *Record) LastAttempt() AttemptTimes {
	if n := len(r.Attempts); n > 0 {
		last := &r.Attempts[n-1]
		return AttemptTimes{last.Number, last.Started, last.Ended}
	}
	return r.ListedAttempt
}

// Backoff is the wait between a failed attempt and the next one. A zero field
// means the balancer's default.
type Backoff struct {
	Initial    time.Duration
	Multiplier float64
	Maximum    time.Duration
	// Jitter is the random part of a wait, from 0 to 1.
	Jitter float64
}

// Clone returns a copy that can be changed without changing r.
func (r *Record) Clone() *Record {
	c := *r
	c.Attempts = slices.Clone(r.Attempts)
	return &c
}
