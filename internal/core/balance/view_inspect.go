package balance

import (
	"cmp"
	"time"

	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// Find returns the Ref of a durable task that is in the tables and has no outcome on
// disk.
func (s *State) Find(id string) (Ref, bool) {
	if e := s.tasks.byID[id]; e.isUnsettled() {
		return e.ref, true
	}
	return Ref{}, false
}

// Owner returns the owner of a task that Find finds.
func (s *State) Owner(id string) (owner string, found bool) {
	if e := s.tasks.byID[id]; e.isUnsettled() {
		return e.task.Owner, true
	}
	return "", false
}

// MayHide reports whether Find finds a new task that the store may yet refuse, because it has that ID.
func (s *State) MayHide(id string) bool {
	e := s.tasks.byID[id]
	return e.isUnsettled() && e.task.OwnID && e.d.stored == task.None
}

// Live reports whether ref names a task that is in the tables.
func (s *State) Live(ref Ref) bool { return s.tasks.get(ref) != nil }

// Knows reports whether any task of that id is in the tables.
func (s *State) Knows(id string) bool { return s.tasks.byID[id] != nil }

// Where returns the state of a task in the tables as callers see it, and when it may run if it is SCHEDULED.
// A task with task.WaitWorker counts as RUNNING here, and one with task.WaitOlderTask as QUEUED.
func (s *State) Where(ref Ref) (state task.State, due time.Time) {
	e := s.tasks.get(ref)
	switch {
	case e == nil:
		return task.None, time.Time{}
	case e.waitsFor.Has(task.WaitWorker):
		return task.Running, time.Time{}
	case e.waitsFor.Has(task.WaitOlderTask):
		return task.Queued, time.Time{}
	case e.waitsFor.Has(task.WaitDependencies):
		return e.state, e.task.Durable.RunAt
	case e.waitsFor.Has(task.WaitAnswer) && !e.waitsFor.Has(task.TimedWaits):
		return e.state, time.Time{}
	case e.state == task.Scheduled:
		return e.state, e.storedDue()
	}
	return e.state, time.Time{}
}

// Record returns the record of a durable task in the tables, or nil. It has the payload
// only if that is in memory.
func (s *State) Record(ref Ref) *task.Record {
	if e := s.tasks.get(ref); e != nil && e.d != nil {
		r := &task.Record{}
		s.record(e, r)
		return r
	}
	return nil
}

// ForgetKept drops the outcome that is kept for a client that repeats a task, so that
// the task can be restored from the store.
func (s *State) ForgetKept(id string) {
	if e := s.tasks.byID[id]; e != nil && !e.keptUntil().IsZero() {
		s.tasks.dropKept(e)
	}
}

// ForgetStoredBefore drops the kept outcome of a durable task if it was written before
// the given time. If a later read does not find the task, it has been deleted.
func (s *State) ForgetStoredBefore(id string, at time.Time) {
	if e := s.tasks.byID[id]; e != nil && e.d != nil && !e.keptUntil().IsZero() && e.completion.finished.Before(at) {
		s.tasks.dropKept(e)
	}
}

// MayForget reports whether the store may delete the durable task with that ID: not
// while it waits or runs here, or while its outcome is unwritten. If it returns true,
// it has also dropped any kept outcome of the task.
func (s *State) MayForget(id string) bool {
	e := s.tasks.byID[id]
	if e == nil || e.d == nil {
		return true
	}
	if e.keptUntil().IsZero() {
		return false
	}
	s.tasks.dropKept(e)
	return true
}

// FindSession returns the live session of a worker, or nil.
func (s *State) FindSession(workerID string) *Session { return s.sessions.byWorker[workerID] }

// Explanation says why a durable task in memory waits, or where it runs. It leaves out what passes with the next
// read of the store: a function that is loading, and cold tasks that have their turn first.
type Explanation struct {
	Record                    *task.Record
	Workers, Slots, FreeSlots int // of the sessions that accept it
	StuckSlots                int // see SessionInfo
	// SlotHolder is set if the task is queued, and none of these slots is free.
	SlotHolder SlotUse
	// TooSmall counts the sessions that offer its function but accept only smaller
	// payloads.
	TooSmall int
	// NoInputs counts those that offer it but don't take its inputs.
	NoInputs int
	// Peers counts the remote sessions that accept it, and PeerSlots their free slots.
	Peers, PeerSlots int
	Paused           bool
	// Position estimates how many tasks go before it, up to maxPosition: those ahead of
	// it in its queue, and those of other keys and owners, since these take turns.
	Position int
	// FunctionUse and KeyUse are set while the task is queued.
	FunctionUse, KeyUse Use
	Line                LinePlace
	// Session runs the task, since Started; nil if none does. Unsent says that the task
	// is not on its way to the worker yet.
	Session *Session
	Started time.Time
	// PeerWorker runs the task if Session is remote; empty if that is not known.
	PeerWorker string
	Unsent     bool
	// Overdue says that the attempt has run out of time, and the task waits for its handler to end.
	Overdue bool
	// Step is the one that the handler is in, if its worker has reported one.
	Step task.StepTry
	// WaitsFor is what keeps the task from its queue. If it is empty, the task runs, or waits in the queue.
	WaitsFor task.Waits
	// Suspect says that a worker was lost while it ran the task, which therefore waits
	// for a session that has no other suspect on trial.
	Suspect bool
	// Overflow says that the task is queued in its owner's overflow, and takes no turns with its key yet.
	Overflow  bool
	Balancing Balancing
}

// Balancing is what the settings of its function mean for a task.
type Balancing struct {
	Balance task.Balance
	// ByKey says that the task's key chooses its next worker.
	ByKey bool
	// MaxWait is that of the function. WaitLeft is the rest of it; 0 if it does not apply to the task.
	MaxWait, WaitLeft time.Duration
}

func (e *entry) balancing(now time.Time) (b Balancing) {
	l := e.fn.queue.limits
	if l == nil {
		return b
	}
	b = Balancing{Balance: l.Balance, ByKey: l.Balance == task.ByKey && e.request().Key != "", MaxWait: l.MaxWait}
	if end := e.maxWaitEnd(); !end.IsZero() {
		b.WaitLeft = max(end.Sub(now), 1)
	}
	return b
}

// maxPosition limits the cost of Explain.
const maxPosition = 10_000

// Explain says why a durable task in the tables waits, or where it runs. It returns
// false if there is no such task.
func (s *State) Explain(now time.Time, ref Ref) (x Explanation, ok bool) {
	e := s.tasks.get(ref)
	if e == nil || e.d == nil {
		return x, false
	}
	x = Explanation{Record: s.Record(ref), WaitsFor: e.waitsFor, Suspect: e.suspect()}
	if e.state.Terminal() {
		return x, true
	}
	x.Paused = e.fn.paused
	x.Balancing = e.balancing(now)
	x.Line = s.linePlace(e)
	var accepting []*Session
	for _, ses := range e.fn.ring.Members {
		switch {
		case !ses.takesTasks():
		case !ses.capacity().Knows(&e.task):
			x.NoInputs++
		case !ring.Accepts(ses.MaxPayload, e.size):
			x.TooSmall++
		case ses.remote():
			x.Peers++
			x.PeerSlots += ses.free()
		default:
			accepting = append(accepting, ses)
			x.Workers++
			x.Slots += ses.Slots
			x.FreeSlots += ses.freeFor(ses.offerOf(e.fn))
			x.StuckSlots += ses.stuckSlots(now)
		}
	}
	if e.state == task.Queued && x.FreeSlots <= 0 {
		x.SlotHolder = largestSlotUse(now, accepting)
	}
	if e.state == task.Queued {
		for p := e.prev; p != nil && x.Position < maxPosition; p = p.prev {
			x.Position++
		}
		x.Position = min(e.fn.queue.position(e.key, x.Position+e.coldAhead()), maxPosition)
		x.Overflow = e.parked()
		x.FunctionUse, x.KeyUse = e.fn.queue.uses(now, cmp.Or(e.fn.queue.findKey(e.task.Owner, e.task.Key), e.key))
	}
	if e.current != nil {
		x.Session = e.current.session
		x.Started = e.current.started()
		x.Unsent = e.unsent()
		x.Overdue = e.awaitsHandler()
		if e.current.extra != nil {
			x.PeerWorker = e.current.extra.progress.WorkerID
			x.Step = e.current.extra.progress.Step
		}
	}
	return x, true
}

// Progressing returns the progress of a running task with the worker's ID, or zero.
func (s *State) Progressing(ref Ref) (p Progress) {
	e := s.tasks.get(ref)
	if e == nil || e.current == nil {
		return p
	}
	if e.current.extra != nil {
		p = e.current.extra.progress
	}
	p.WorkerID = cmp.Or(p.WorkerID, e.current.session.WorkerID)
	return p
}

// KeptSuccess returns a durable task with its result, if that is on disk and still kept in memory
// for a client that repeats the task. Otherwise it returns nil.
func (s *State) KeptSuccess(now time.Time, id string) *task.Record {
	if e := s.tasks.byID[id]; e != nil && e.state == task.Succeeded && e.keptUntil().After(now) {
		return s.Record(e.ref)
	}
	return nil
}

// Enqueued returns when a task was accepted, by the wall clock; zero if it is not in the tables.
func (s *State) Enqueued(ref Ref) time.Time {
	switch e := s.tasks.get(ref); {
	case e == nil:
		return time.Time{}
	case e.d != nil:
		return e.enqueued()
	default:
		return s.Clock.At(e.accepted)
	}
}
