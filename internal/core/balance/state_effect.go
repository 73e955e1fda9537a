package balance

import (
	"time"

	"reparto/internal/core/task"
)

// Kind is the type of an Effect.
type Kind uint8

// The kinds of effects.
const (
	// Assign: send the task to the session, under Token.
	Assign Kind = iota + 1
	// CancelAssignment: ask the session to stop Token, because its result is not needed.
	CancelAssignment
	// Finish: the task has its Outcome, and Ref is no longer valid.
	Finish
	// Replaced: a newer session of the same worker has replaced this one; close its
	// stream.
	Replaced
	// Await: a restored task waits for other tasks; report their outcomes with Resolve.
	Await
	// EndAwait: a waiting task has ended, and needs no more outcomes.
	EndAwait
	// JoinRun: the task needs the end of its parent, or has open children; see RunInfo and LoadSaves.
	JoinRun
	// LeaveRun: the task needs no more outcomes of its parent or its children.
	LeaveRun
	// RunChanged: the task's Saver may have other answers now.
	RunChanged
)

// Effect is an action for the caller to carry out.
type Effect struct {
	Kind    Kind
	Session *Session     // Assign, CancelAssignment, Replaced
	Token   uint64       // Assign, CancelAssignment
	Attempt int          // Assign
	Reason  string       // CancelAssignment
	TaskID  string       // CancelAssignment, Finish
	Task    Work         // Assign; Finish has only its Function and After
	Ref     Ref          // Assign, Finish, and all from Await on
	Outcome task.Outcome // Finish
	// Waiter is the task's waiter. It is not set if the task stays in the tables: then
	// use State.Waiter.
	Waiter Waiter
	// Durable says that the effect concerns a durable task: carry it out only after the
	// changes up to now are written.
	Durable bool
	// Foreign says that the effect concerns a task of another balancer.
	Foreign bool
	// Elsewhere says that the session does not hold the assignment to cancel; see attempt_orphans.go.
	Elsewhere bool
	// StoredCall says that a Finish is for a submitted task that the balancer has stored; see task.Durable.Submitted.
	StoredCall bool
	// AttachedChild says that a Finish is for a child that is not detached from its parent.
	AttachedChild bool
}

// Work is the part of a task that a worker needs. It is a copy, because the task may
// have finished, and its entry may be in use for another one, before Take returns the
// Assign.
type Work struct {
	Function string
	Key      string
	Owner    string
	Payload  []byte
	Blob     *task.Blob // as in task.Task, like TakesBlob
	Metadata map[string]string
	// TakesBlob is always set for a durable task.
	TakesBlob bool
	Priority  uint8 // 1 to 5
	Last      bool  // a failure of this attempt uses up MaxAttempts
	Counted   uint8 // one more than the attempts that have failed; 0: unknown
	Deadline  time.Time
	// UploadResultAbove is as in task.Task, and 0 if TakesBlob is set.
	UploadResultAbove int
	// AttemptMargin is how long before Deadline this attempt times out. 0: it may run
	// until Deadline.
	AttemptMargin time.Duration
	// Absent says that payload and metadata are only in the store. Size is then that of the payload.
	Absent bool
	// HasSaves says that the worker needs the task.Saves, which are only in the store.
	HasSaves bool
	// HasJournal says likewise that the run's journal has records.
	HasJournal bool
	Size       int32
	// KeySeed and EnqueuedMicros, which counts from 1970, are set for a durable task.
	KeySeed        task.KeySeed
	EnqueuedMicros int64
	// After is as in task.Durable. The inputs are only in the store.
	After *task.After
	// Origin is set if the session is remote.
	Origin *Origin
}

// Origin is what another balancer must know of a task that it runs.
type Origin struct {
	Owner string // as in task.Task
	// Journal is where a durable task is stored; zero: the balancer's own node journal.
	Journal task.Journal
	Durable bool
	// StoredCall is task.Durable.Submitted.
	StoredCall bool
	// Trial is for how long a peer with Options.SharedFate must run no other suspect; 0 if the task is none.
	Trial time.Duration
}

// originOf returns the origin of e. Successive tasks share one if it is the same.
func (ses *Session) originOf(e *entry) *Origin {
	o := Origin{Owner: e.task.Owner, Durable: e.d != nil}
	if e.d != nil {
		o.Journal, o.StoredCall = e.d.journal, e.task.Durable.Submitted
	}
	if ses.SharedFate && e.suspect() {
		o.Trial = ses.trialTime(e)
	}
	if ses.origin == nil || *ses.origin != o {
		ses.origin = new(o)
	}
	return ses.origin
}

// addEffect appends an effect about a task, for the caller to complete. An Effect is large, so
// that is faster than appending a literal. The pointer is valid until the next effect.
func (s *State) addEffect(kind Kind, e *entry) *Effect {
	s.effects = append(s.effects, Effect{})
	x := &s.effects[len(s.effects)-1]
	x.Kind = kind
	x.TaskID = e.task.ID
	x.Durable = e.d != nil
	x.Foreign = e.foreign()
	return x
}

// EndFacts assigns the tasks for which the latest facts have freed a place as a side effect, such as the
// end of an older task under keep-latest. Call it before Take.
func (s *State) EndFacts(now time.Time) { s.assignReopened(now) }

// Take returns the effects of all facts since the last Take. The slice is valid until
// the next fact.
func (s *State) Take() []Effect {
	effects := s.effects
	s.effects = s.effects[:0]
	if cap(s.effects) > maxPooledEntries {
		s.effects = nil // so that memory shrinks again after a long list
	}
	return effects
}

// Revoked reports whether a Finish is for a durable task that is removed without a stored outcome.
func (e *Effect) Revoked() bool {
	return e.Outcome.State == task.Cancelled && e.Outcome.Failure != nil && e.Outcome.Failure.Reason == task.CancelStore
}
