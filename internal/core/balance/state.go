// Package balance decides which worker gets which task.
//
// It is a value: no goroutine, no lock, no clock. The caller reports facts, each with
// the time at which it happened (Submit, Join, Result, Leave, Tick, …), then takes the
// effects that follow and carries them out in order:
//
//	ref, err := s.Submit(now, t)
//	for _, e := range s.Take() {
//		switch e.Kind { case balance.Assign: …; case balance.Finish: … }
//	}
//	wake, ok := s.NextDeadline() // and call Tick then
//
// It guarantees that a task that Submit accepted gets exactly one Finish. Among the
// sessions that offer its function and have a free slot, the next one in the ring gets
// the task at the head of the function's queue. No session ever holds more assignments
// than it has slots. Check verifies these rules.
//
// Other balancers take part as remote sessions, which get the tasks that no worker here
// takes in time, and as owners of foreign tasks, which run here at once or not at all: see
// handover.go and foreign.go.
//
// Each call about one task or session costs at most O(log n) in tasks, keys and sessions,
// plus a step for each function that the session offers. Only Join and new keys allocate
// once the tables have grown to size.
//
// Large because its rules (queues, turns, retries, lost workers, durable tasks) decide
// about the same tables in one step: as packages they would share all state.
package balance

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Errors with which Submit refuses a task.
var (
	ErrNoWorker   = errors.New("no connected worker offers the function")
	ErrDraining   = errors.New("the balancer is stopping and takes no new tasks")
	ErrIDConflict = errors.New("the task id is in use for a task with other content")
)

// QueueFullError reports the limit that a task would exceed. Don't modify it: several
// refusals may share one value.
type QueueFullError struct {
	Limit string // e.g. "tasks waiting for function sum"
	Max   int
	// Own reports that the limit is the owner's own: tasks of others may still be
	// accepted.
	Own bool
}

func (e *QueueFullError) Error() string {
	return fmt.Sprintf("the queue is full: at most %d %s", e.Max, e.Limit)
}

// Ref identifies an accepted task until its Finish has been taken. Index is small and
// is reused for later tasks, each with a new Generation.
type Ref struct{ Index, Generation uint32 }

// Waiter identifies the client call that waits for a task. The caller chooses both
// values; State only checks whether there is one.
type Waiter struct {
	Receiver any
	Number   uint64
}

// State holds all tasks and sessions.
//
// Large because one fact may change any of it, and all of it is one value.
type State struct {
	opt      Options
	wall     wall
	draining bool

	entries   []*entry          // by Ref.Index
	unused    []uint32          // free indices of entries
	pool      []*entry          // empty entries for reuse
	byID      map[string]*entry // entries that can be found by task ID; see index
	timers    timers
	foreign   map[uint64]*entry // tasks of other balancers that lost their worker's session, by token
	functions map[string]*function
	handovers handovers
	// For listings:
	functionsInOrder ordered[*function]
	workersInOrder   ordered[*Session]
	measures         measures
	lastSeq          uint64

	sessions     []*Session // by Session.index
	freeIndices  []int
	remotes      int // remote sessions
	byWorker     map[string]*Session
	disconnected disconnectedWorkers
	expected     expectedWorkers
	offers       offers
	trialsEnded  []*Session    // sessions that may take another suspect; used by Tick
	assignments  []*assignment // by the low half of their decrypted token
	unusedSlots  []uint32
	generation   uint32 // the last one given to a task or an assignment
	tokens       tokens // encrypt the numbers of assignments
	submitCredit int    // credit of submitted tasks, in hundredths of a task; see updateSubmitCredit

	owners             map[string]*ownerUsage // those that have tasks without an outcome
	defaultOwnerLimits OwnerLimits
	ownerLimits        map[string]OwnerLimits // of owners without the default ones

	gateTimers gateTimers
	reopened   []*function // functions for assignReopened

	kept queue // finished entries that a client may repeat, oldest first

	queued, scheduled, running int
	queuedSubmitted            int // the queued tasks that are not durable
	bytes                      int // of all tasks without an outcome that are not durable

	changed   []*entry      // durable tasks to be written
	postponed int           // how many of them are there only because of Postponed
	records   []task.Record // returned by the last call of Changes
	writing   []*entry      // the entries of records, in the same order
	storeDown bool          // no durable task is assigned
	durables  int           // durable tasks in the tables that have no outcome on disk
	unsettled int           // those of them that have an outcome
	// runningDurables counts the durable tasks that run.
	runningDurables int
	adoption        *Adoption // the present one, or nil
	missing         bool      // see TakeMissing
	resident        int       // bytes of durable payloads in memory

	deferring bool        // assignWaiting only adds the function to deferred
	deferred  []*function // functions for assignDeferred

	effects       []Effect
	lastFull      *QueueFullError // the last one that Submit returned; see queueFull
	illegalChange string          // the first forbidden change of a task's state; see become
}

// New returns a State with no tasks and no sessions.
func New(o Options) *State {
	s := &State{
		opt:          o.withDefaults(),
		tokens:       newTokens(o.TokenKey),
		byID:         map[string]*entry{},
		functions:    map[string]*function{},
		foreign:      map[uint64]*entry{},
		byWorker:     map[string]*Session{},
		disconnected: disconnectedWorkers{byWorker: map[string]*disconnectedWorker{}},
		owners:       map[string]*ownerUsage{},
	}
	s.functionsInOrder.entries, s.workersInOrder.entries = s.functions, s.byWorker
	return s
}

// Options returns the options in force, with defaults filled in.
func (s *State) Options() Options { return s.opt }

// entry is a task in the tables. Fields that are used on completion are grouped so that
// they share cache lines.
//
// Large because a task should cost at most one allocation from its arrival to its end. Fields
// that few tasks need belong in attemptHistory: a long queue consists mostly of entries.
type entry struct {
	ref            Ref
	state          task.State
	indexed        bool  // it is in State.byID
	keepsPlace     bool  // after its wait it goes back to its old place in the queue, not to the end
	big            bool  // larger than the limit of its function when it was last QUEUED; see payloadLimits
	awaitedAttempt int32 // the past attempt (from 1) that its worker may reclaim until due; 0: none
	timer          int32 // its place in State.timers, from 1; 0: none
	size           int32 // bytes of the payload, even if that is not in memory
	bytes          int
	fn             *function
	current        *assignment     // while RUNNING
	d              *durable        // nil for a submitted task
	history        *attemptHistory // past attempts; nil if there are none
	ownerUsage     *ownerUsage     // nil without an owner, or once it has its outcome
	waiter         Waiter
	task           task.Task

	accepted              time.Time
	due                   time.Time // when it may run, while SCHEDULED; else since when it waits
	rank                  int64
	seq                   uint64 // the order of acceptance
	attempt, failed, lost int32  // assigned; failed or timed out; lost, see countsAsLoss
	returned              int32  // returned unfinished by a worker
	totalLost             int32  // lost with a worker, counted in lost or not
	lossesSinceFailure    int32  // lost since a worker last reported a failure; see suspect

	prev, next *entry      // in a queue, or in State.kept
	key        *keyQueue   // while QUEUED, or while an attempt is awaited
	completion *completion // nil until the task is finished and stays in the tables
}

// attemptHistory holds a task's past attempts. Most tasks have none.
type attemptHistory struct {
	late []*assignment // they still occupy a slot
	past []pastAttempt // their late answers are still accepted

	lossSeen  time.Time     // when the last loss was noticed that counted, or the first
	trialTime time.Duration // how long a suspect runs apart from others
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

// addLate and addPast record a past attempt.
func (e *entry) addLate(a *assignment) {
	if e.history == nil {
		e.history = &attemptHistory{}
	}
	e.history.late = append(e.history.late, a)
}

func (s *State) addPast(e *entry, p pastAttempt) {
	if e.foreign() {
		s.foreign[p.token] = e
	} else {
		s.index(e)
	}
	if e.history == nil {
		e.history = &attemptHistory{}
	}
	if past := e.history.past; len(past) >= task.MaxAttemptsKept {
		e.history.past = slices.Delete(past, 0, 1)
	}
	e.history.past = append(e.history.past, p)
}

// index adds e to byID. Most tasks are never in it: only those with an ID that the
// client chose, durable ones, and those that a worker may report under a token that it
// no longer holds. If another task already has the same ID, that one stays.
func (s *State) index(e *entry) {
	if !e.indexed && s.byID[e.task.ID] == nil {
		s.byID[e.task.ID], e.indexed = e, true
	}
}

type pastAttempt struct {
	token   uint64
	attempt int
	worker  string
	// principal is that of the worker.
	principal   string
	lost        bool      // with its worker, which may reclaim it
	counted     bool      // counted in entry.lost
	blamed      bool      // counted in entry.lossesSinceFailure
	notBlamed   bool      // not blamed for the loss: its worker was draining, or had a suspect on trial
	began       time.Time // when it was assigned
	lastHeard   time.Time // when its worker was last heard; zero if unknown
	lossNoticed time.Time // when its loss was noticed
}

// completion holds the outcome of a finished task. It is separate from the entry
// because hardly one entry in a million has it.
type completion struct {
	outcome   task.Outcome
	finished  time.Time
	keptUntil time.Time // zero until a durable outcome is on disk
}

// keptUntil returns until when a finished task is kept for a client that repeats it, or
// zero if it is not kept.
func (e *entry) keptUntil() time.Time {
	if e.completion == nil {
		return time.Time{}
	}
	return e.completion.keptUntil
}

// function holds the waiting tasks of one function and the sessions that offer it.
type function struct {
	name       string
	queue      fairQueue
	ring       ring
	sessions   int // that offer it, draining ones included
	tasks      int // without an outcome
	running    int
	waiting    int // SCHEDULED
	paused     bool
	handoverAt time.Time // when a task may go to a remote session; zero if not in State.handovers

	submitted, finished rate
	totals              Totals
	measure             *Measure // its own, or the common one; see State.measure
}

// Totals count what has happened to one function's tasks.
type Totals struct {
	Submitted, Succeeded, Failed, Cancelled, Expired, Retried int64
	// Lost counts attempts that were lost with their worker, except those that end
	// because the balancer stops.
	Lost int64
	// HandedOver counts assignments to other balancers, and Returned those of them for
	// which there was no free slot.
	HandedOver, Returned int64
	// Foreign counts the tasks of other balancers that were assigned here. No other total
	// includes them.
	Foreign int64
	// Superseded counts the cancelled tasks that a newer one of their key replaced.
	Superseded int64
}

func (s *State) function(name string) *function {
	f := s.functions[name]
	if f == nil {
		f = &function{name: name, queue: fairQueue{maxKeys: &s.opt.MaxKeys}}
		s.measure(f)
		s.functions[name] = f
		s.functionsInOrder.add(name)
	}
	return f
}

// dropIfUnused drops a function that has no sessions, tasks or limits and is not paused,
// so that names use memory only while they are needed.
func (s *State) dropIfUnused(f *function) {
	if f.sessions == 0 && f.tasks == 0 && !f.paused && f.queue.limits == nil && s.functions[f.name] == f {
		delete(s.functions, f.name)
		if f.measure != &s.measures.others {
			f.measure.Totals = f.measure.Totals.plus(f.totals, 1)
		}
	}
}

// NextDeadline returns when to call Tick next, or false if nothing is pending. Tick may
// then find nothing to do.
func (s *State) NextDeadline() (time.Time, bool) {
	wake, _ := s.timers.next()
	if k := s.kept.head; k != nil && (wake.IsZero() || k.keptUntil().Before(wake)) {
		wake = k.keptUntil()
	}
	if h := &s.handovers; len(h.functions) > 0 && (wake.IsZero() || h.next.Before(wake)) {
		wake = h.next
	}
	if g := s.gateTimers; len(g) > 0 && (wake.IsZero() || g[0].wake.Before(wake)) {
		wake = g[0].wake
	}
	if x := &s.expected; len(x.tasks) > 0 && (wake.IsZero() || x.until.Before(wake)) {
		wake = x.until
	}
	return wake, !wake.IsZero()
}

// Tick handles everything that is due: tasks expire, attempts time out, retries are
// queued, and kept outcomes are dropped.
func (s *State) Tick(now time.Time) {
	s.deferAssigning()
	for e := s.timers.due(now); e != nil; e = s.timers.due(now) {
		switch {
		case !e.task.Deadline.After(now):
			s.expire(now, e)
		case e.state == task.Scheduled:
			s.due(now, e)
		case e.state == task.Running && e.attemptEnds(now):
			s.timeOut(now, e)
		case e.state == task.Running:
			s.endTrial(e)
		default:
			s.dueWhileQueued(now, e)
		}
	}
	s.endExpecting(now)
	s.wakeGates(now)
	s.handOverDue(now)
	s.assignDeferred(now)
	for _, ses := range s.trialsEnded {
		if ses.trial != nil && !ses.trial.trial {
			ses.setTrial(ses.otherSuspect())
			s.fillFreeSlots(now, ses)
		}
	}
	clear(s.trialsEnded)
	s.trialsEnded = s.trialsEnded[:0]
	for k := s.kept.head; k != nil && !k.keptUntil().After(now); k = s.kept.head {
		s.dropKept(k)
	}
	s.disconnected.expire(now)
}

// attemptEnds reports whether the running attempt has timed out.
func (e *entry) attemptEnds(now time.Time) bool {
	return e.task.AttemptTimeout > 0 && !e.current.started().Add(e.task.AttemptTimeout).After(now)
}

// setTimer computes when Tick must next handle e.
func (s *State) setTimer(e *entry) {
	wake := e.task.Deadline
	switch {
	case e.state == task.Scheduled && e.due.Before(wake):
		wake = e.due
	case e.state == task.Running && (e.task.AttemptTimeout > 0 || e.current.trial) && !e.unsent():
		began := e.current.started()
		if end := began.Add(e.task.AttemptTimeout); e.task.AttemptTimeout > 0 && end.Before(wake) {
			wake = end
		}
		if e.current.trial {
			if end := began.Add(e.history.trialTime); end.Before(wake) {
				wake = end
			}
		}
	case e.tooLarge() && e.failsAt().Before(wake):
		wake = e.failsAt()
	}
	s.timers.set(e, wake)
}
