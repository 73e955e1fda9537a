package dispatch

import (
	"errors"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
)

// Errors of calls about durable tasks.
var (
	ErrTaskNotFound   = errors.New("no such task: it was never enqueued, is still in an outbox, or its retention has passed")
	ErrNotFinished    = errors.New("the task has no final outcome that a retry could replace")
	ErrWorkerNotFound = errors.New("no worker of that id is connected")
)

// StoreError means that the store can't be written to or read from, unless its Cause is a *HolderError.
type StoreError struct{ Cause error }

func (e *StoreError) Error() string {
	if _, ofHolder := errors.AsType[*HolderError](e.Cause); ofHolder {
		return e.Cause.Error()
	}
	return "durable tasks can't be written or read at the moment: " + e.Cause.Error()
}

func (e *StoreError) Unwrap() error { return e.Cause }

// HolderError is the Cause of a StoreError if the store works, and the balancer that holds a task or a
// home is not available. Callers treat both alike: the call may take effect, and may be repeated.
type HolderError struct{ Cause error }

func (e *HolderError) Error() string { return e.Cause.Error() }

func (e *HolderError) Unwrap() error { return e.Cause }

// Enqueuing is one task of a batch for Enqueue. Enqueue sets Task.ID if it is empty. It
// sets Existed, State and RunAt, or Err: ErrDraining, ErrIDConflict, a *QueueFullError, a
// *LimitError, a *StoreError, a *RefusedError or a *waits.DependencyError.
type Enqueuing struct {
	Task    task.Task // Task.Durable must be set
	Existed bool
	// State is the state of an existing task, or SCHEDULED or QUEUED for a new one. RunAt
	// is when a SCHEDULED task may run.
	State task.State
	RunAt time.Time
	Err   error
	// Swap, if set, is written together with the task: both or neither. If the task exists
	// or the setting has changed, Existed is set or Err is ErrIDConflict.
	Swap *task.Swap
	// Request tells the requests apart, if the batch has several. With task.StrictOrder, a refused
	// task refuses the later ones of its key in its request: with the same error if time can mend
	// that, and otherwise with an *EarlierRefusedError.
	Request int
}

// Explanation is why a task is in its current state. For a task with an outcome, only
// Record is set, and LastHeard is negative.
type Explanation struct {
	Record *task.Record
	// Holder is another balancer that holds the task and has not answered. Then only
	// Record is set as well.
	Holder string
	// HolderRestarts means that Holder has stopped, and has reserved the task until its restart.
	HolderRestarts bool `json:"-"`
	// Unread says that the task can't be brought into memory. Then only Record and Stalls are set.
	Unread bool `json:",omitempty"`
	// Stalls are those that may delay the task.
	Stalls []problem.Stall `json:",omitempty"`
	// Workers is how many workers offer the function, accept the payload's size and are
	// not draining; Slots and FreeSlots are their totals. TooSmall is how many offer the
	// function but accept only smaller payloads.
	Workers, Slots, FreeSlots int
	TooSmall                  int
	// NoInputs is how many offer the function but don't take the task's inputs.
	NoInputs int
	// StuckSlots is how many of Slots are occupied by handlers that have not returned after their
	// attempts ended. StuckAt are the workers that have such a handler of this task; it is also set
	// for a task with an outcome.
	StuckSlots int
	StuckAt    []string
	// Overdue says that the running attempt has run out of time, and the task waits for its handler to end.
	Overdue bool `json:",omitempty"`
	// SlotHolder is set if the task is queued, and none of the Slots is free.
	SlotHolder balance.SlotUse
	// Failing describes the workers that are failing for the function. It is also set for a task that has failed or
	// expired.
	Failing FailingPool `json:",omitzero"`
	// Balancing is set for an unfinished task whose function has a policy or a longest wait.
	Balancing balance.Balancing `json:",omitzero"`
	// Peers is how many sets of workers at other balancers offer the function and accept the
	// payload's size, and PeerSlots is how many free slots they have.
	Peers, PeerSlots int
	Paused           bool
	// Step is the one that the handler is in, if its worker has reported one.
	Step task.StepTry `json:",omitzero"`
	// Stopping says that its balancer drains.
	Stopping bool `json:",omitempty"`
	// StoreDown is why durable tasks are not assigned; nil if the store works.
	StoreDown error
	// WaitsFor is what keeps the task from its queue; see Waits.
	WaitsFor task.Waits `json:",omitempty"`
	// Position is approximately how many tasks are before it in its queue.
	Position int
	// Line is set if the function has a key order or a debounce.
	Line LinePlace
	// FunctionUse and KeyUse are set while the task is queued.
	FunctionUse, KeyUse Use
	// WorkerID is the worker that runs the task. If Awaited, it is the one that ran it:
	// its stream broke, or the balancer was restarted, and the task waits for it.
	WorkerID string
	Awaited  bool
	// Node is the balancer that runs the task for this one; empty if none does. WorkerID is
	// then its worker, or empty if that is not known.
	Node string
	// Unsent means that the worker has not received the task yet: the store must first
	// record the attempt, or read the payload.
	Unsent bool
	// Suspect means that a worker was lost while it ran the task. The task waits for a
	// worker that has no other such task.
	Suspect bool
	// Overflow means that the task is queued on disk with those of other keys, since memory has no room for it.
	Overflow bool
	// Running is how long the attempt has been running. LastHeard is how long ago the
	// worker was last heard; negative if it is not connected.
	Running, LastHeard time.Duration
	Attempt            int
}

// Waits returns what keeps the task from its queue. If the holder of the task has not said so, because it has
// not answered, that follows from the other fields as far as these show it.
func (x *Explanation) Waits() task.Waits {
	switch {
	case x.WaitsFor != 0:
		return x.WaitsFor
	case x.Awaited:
		return task.WaitWorker
	case x.Line.Held:
		return task.WaitOlderTask
	case x.Line.Ahead > 0:
		return x.Record.Waits()&^task.TimedWaits | task.WaitTurn
	}
	return x.Record.Waits()
}
