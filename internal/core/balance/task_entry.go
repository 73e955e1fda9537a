package balance

import (
	"time"

	"reparto/internal/core/balance/ledger"
	"reparto/internal/core/task"
)

// entry is a task in the tables. Fields that are used on completion are grouped so that
// they share cache lines.
//
// A task should cost at most one allocation from its arrival to its end. Fields that few tasks
// need belong in attemptHistory: a long queue consists mostly of entries.
type entry struct {
	ref            Ref
	state          task.State
	waitsFor       task.Waits // not empty exactly while it is SCHEDULED; see wait.go
	indexed        bool       // it is in taskTable.byID
	keepsPlace     bool       // after its wait it goes back to its old place in the queue, not to the end
	replaced       bool       // a newer task of its key has started, so it gets no further attempt
	big            bool       // larger than the limit of its function when it was last QUEUED; see payloadLimits
	ownerSaves     bool       // see SendSavesToOwner
	ownerEnqueued  bool       // likewise
	marked         bool       // markRunning has handled its present attempt
	landmark       bool       // it is among the landmarks of its queue
	awaitedAttempt int32      // the past attempt (from 1) that its worker may reclaim until due; 0: none
	size           int32      // bytes of the payload, even if that is not in memory
	beside         int32      // how many other assignments its worker had when the current attempt began
	bytes          int
	fn             *function
	current        *assignment     // while RUNNING
	d              *durable        // nil for a submitted task
	history        *attemptHistory // past attempts; nil if there are none
	waiter         Waiter
	task           task.Task

	accepted time.Time
	due      time.Time // when its timed waits end; without any, since when it may run; see also crash_lifetime.go
	rank     int64
	seq      uint64 // the order of acceptance
	attemptCounts

	links                  // in a queue, or in taskTable.kept
	key        *keyQueue   // while QUEUED, or while an attempt is awaited
	completion *completion // nil until the task is finished and stays in the tables
}

// attemptCounts counts the attempts of a task by how they ended.
type attemptCounts struct {
	attempt, failed, lost int32 // assigned; failed or timed out; lost, see countsAsLoss
	returned              int32 // returned unfinished by a worker
	totalLost             int32 // lost with a worker, counted in lost or not
	lossesSinceFailure    int32 // lost since a worker last reported a failure; see suspect
}

// attemptHistory holds a task's past attempts. Most tasks have none.
type attemptHistory struct {
	late []*assignment // they still occupy a slot
	past []pastAttempt // their late answers are still accepted

	lossSeen  time.Time     // when the last loss was noticed that counted, or the first
	trialTime time.Duration // how long a suspect runs apart from others
	suspicion
	restored restoredAttempt

	notBegun    int32 // how many of the attempts are known to have had no effect; see requeueNotBegun
	brokenLinks int32 // how many of these were lost on their way with a large payload; see requeueUndelivered

	stopped string       // why a foreign task was asked to stop
	mark    *task.Orphan // of the running attempt of a submitted task, if it is stored; see markRunning

	ledger   *ledger.Ledger    // what the attempts have saved; nil if nothing, or if that was not read yet
	runNotes *ledger.Notes     // of the ledger and the run journal; nil until there is one of them
	trace    map[string]string // see RunInfo; nil without a ledger
	lifeAt   uint64            // the position in runNotes at which the task last began again
	drops    int               // how often the ledger was dropped
}

// late returns the past attempts that still occupy a slot.
func (e *entry) late() []*assignment {
	if e.history == nil {
		return nil
	}
	return e.history.late
}

// past returns the past attempts from which a late answer is still accepted.
func (e *entry) past() []pastAttempt {
	if e == nil || e.history == nil {
		return nil
	}
	return e.history.past
}

// addLate records a past attempt that still occupies a slot.
func (e *entry) addLate(a *assignment) {
	h := e.ensureHistory()
	h.late = append(h.late, a)
}

func (e *entry) ensureHistory() *attemptHistory {
	if e.history == nil {
		e.history = &attemptHistory{}
	}
	return e.history
}

type pastAttempt struct {
	token   uint64
	attempt int
	worker  string
	// principal is that of the worker.
	principal   string
	lost        bool    // with its worker, which may reclaim it
	counted     bool    // counted in entry.lost
	blamed      bool    // counted in entry.lossesSinceFailure
	notBlamed   bool    // not blamed for the loss: its worker was draining, or had a suspect on trial
	predates    bool    // an earlier process has assigned it; see RestoreForeign
	overdue     overdue // of its assignment, when it was lost
	company     lostCompany
	began       time.Time // when it was assigned
	lastHeard   time.Time // when its worker was last heard; zero if the attempt was restored from the store
	lossNoticed time.Time // when its loss was noticed; for a restored one, see endOfRestored
}

// completion holds the outcome of a finished task. It is separate from the entry
// because hardly one entry in a million has it.
type completion struct {
	outcome   task.Outcome
	finished  time.Time
	keptFor   time.Duration // the least retention; see keepWithFailure
	keptUntil time.Time     // zero until a durable outcome is on disk
}

// keptUntil returns until when a finished task is kept for a client that repeats it, or
// zero if it is not kept.
func (e *entry) keptUntil() time.Time {
	if e.completion == nil {
		return time.Time{}
	}
	return e.completion.keptUntil
}
