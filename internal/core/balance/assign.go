package balance

import (
	"fmt"
	"time"

	"reparto/internal/core/task"
)

// assignment is one attempt of a task at a session. It occupies a slot until the worker
// answers or leaves, even if the answer is not needed any more.
type assignment struct {
	token         uint64 // identifies it to the worker
	session       *Session
	entry         *entry           // nil once the answer is not needed
	key           *keyQueue        // whose limits it counts against; nil for a foreign or unknown task
	began         time.Duration    // when it began, after session.joined
	extra         *assignmentExtra // nil while empty
	index         uint32           // in assignmentTable.all
	pos           uint32           // in session.held or session.pendingResults
	attempt       int32
	cancelSent    bool // the worker was asked to stop
	timedOut      bool // the attempt of a foreign task has run out of time
	trial         bool // the task is a suspect and runs apart from others
	resultPending bool // finished before the session joined; its result follows, and it takes no slot
}

// assignmentExtra holds fields that few assignments need. Without them an assignment
// fits in a cache line, which saves time, since it is accessed twice for each task.
type assignmentExtra struct {
	// Copied from the entry when the assignment is detached from it.
	taskID, function string
	durable          bool
	progress         Progress
	cancelled        time.Time // when the worker was asked to stop
	noRoom           bool      // see Saver.NoteNoRoom
	overdrawn        bool      // see Saver.TakeOverdraft
}

// ensureExtra returns a.extra and allocates it if necessary.
func (a *assignment) ensureExtra() *assignmentExtra {
	if a.extra == nil {
		a.extra = &assignmentExtra{}
	}
	return a.extra
}

// detach detaches the assignment from its task because the answer is not needed any
// more.
func (a *assignment) detach() {
	if e := a.entry; e != nil {
		r := a.ensureExtra()
		r.taskID, r.function, r.durable = e.task.ID, e.fn.name, e.d != nil
		a.entry = nil
	}
}

// names returns the ID and the function of its task, even if the task is gone.
func (a *assignment) names() (taskID, function string) {
	switch {
	case a.entry != nil:
		return a.entry.task.ID, a.entry.fn.name
	case a.extra != nil:
		return a.extra.taskID, a.extra.function
	}
	return "", ""
}

// durable reports whether its task is durable, even if the task is gone.
func (a *assignment) durable() bool {
	if a.entry != nil {
		return a.entry.d != nil
	}
	return a.extra != nil && a.extra.durable
}

// started returns when the attempt began.
func (a *assignment) started() time.Time { return a.session.joined.Add(a.began) }

// Progress is the progress of an attempt as its worker reports it.
type Progress struct {
	Percent float64
	Message string
	// WorkerID is for remote sessions: the worker of the other balancer that runs the task.
	WorkerID string
}

// become changes the state of e. A change that task.State.MayBecome forbids is a bug,
// which Check reports.
func (s *State) become(e *entry, next task.State) {
	if !e.state.MayBecome(next) && s.illegalChange == "" {
		s.illegalChange = fmt.Sprintf("task %s went from %v to %v", e.task.ID, e.state, next)
	}
	e.state = next
	if e.marked && next != task.Running && !e.waitsFor.Has(task.WaitWorker) {
		s.unmarkRunning(e)
	}
	if e.task.HasSaves && next != task.Scheduled {
		e.endSuspension()
	}
	if next == task.Queued && e.fn != nil {
		e.big = e.fn.ring.classify(&e.task, e.size)
	}
	s.changes.touch(e)
}

// leaveState removes e from the queue, the waits and the counts of its present state. The caller gives it the next.
func (s *State) leaveState(e *entry) {
	switch e.state {
	case task.Queued:
		e.fn.queue.remove(e)
		s.counts.addQueued(e, -1)
		if e.d != nil && len(e.fn.shelves) > 0 {
			s.leftQueue(e)
		}
	case task.Scheduled:
		s.counts.scheduled--
		e.fn.waiting--
		s.uncount(e.key)
		e.key = nil
		if e.waitsFor.Has(task.WaitOlderTask) {
			e.rival().unhold()
		}
		e.waitsFor = 0
	case task.Running:
		s.counts.running--
		e.fn.running--
		if e.d != nil {
			s.counts.runningDurables--
			e.d.unsent = false
		}
		if e.inRun() {
			s.runEffect(RunChanged, e)
		}
	}
}

// assignWaiting assigns waiting tasks of f while a session is free. During a Tick or a
// Join it runs last: Tick first ends the tasks that have run out of time, and Join
// first handles the worker's claims.
func (s *State) assignWaiting(now time.Time, f *function) {
	if s.pending.deferring {
		s.pending.addDeferred(f)
		return
	}
	if f.keepsLatest() {
		defer s.pending.assigned(f) // an assignment may reopen it, and the loop covers that
	}
	for {
		e, ses := s.match(f)
		if e == nil || ses == nil {
			if f.ring.activeRemotes == 0 {
				return
			}
			if e, ses = s.matchRemote(now, f); e == nil {
				s.bidding.tasksWait(f)
				return
			}
		}
		if s.mayStart(now, e) {
			s.assign(now, e, ses)
		}
	}
}

// overdue ends a queued task if its deadline has passed, and reports whether it did.
// Usually Tick does that, but after a pause of the process other facts may come first.
// It leaves a submitted task without a waiter to Tick, because the caller of Submit has
// yet to set one.
func (s *State) overdue(now time.Time, e *entry) bool {
	if e.task.Deadline.After(now) || e.d == nil && e.waiter.Receiver == nil {
		return false
	}
	s.finish(now, e, task.Outcome{State: task.Expired, Attempt: int(e.attempt)}, task.CancelDeadline)
	return true
}

// deferAssigning postpones the work of assignWaiting until assignDeferred.
func (s *State) deferAssigning() { s.pending.deferring = true }

func (s *State) assignDeferred(now time.Time) {
	s.pending.deferring = false
	for i := 0; i < len(s.pending.deferred); i++ {
		s.assignWaiting(now, s.pending.deferred[i])
	}
	clear(s.pending.deferred)
	s.pending.deferred = s.pending.deferred[:0]
	s.assignReopened(now)
}

// fillFreeSlots assigns waiting tasks to a session that has just got a free slot: the
// lowest rank first among the functions that it offers, unless submitted tasks are owed
// a turn. No other session that accepts these tasks is free, or they would not wait.
// The rings learn of a slot only if it is still free after that, so a worker that is
// always busy costs nothing for each function that it offers.
func (s *State) fillFreeSlots(now time.Time, ses *Session) {
	if len(s.pending.reopened) > 0 {
		s.assignReopenedInTurn(now)
	}
	s.assignTo(now, ses)
	if ses.free() > 0 && !ses.draining {
		ses.setAvailable(true)
	}
	if len(s.pending.reopened) > 0 {
		s.assignReopened(now)
	}
}

func (s *State) assignTo(now time.Time, ses *Session) {
	for ses.free() > 0 && !ses.draining {
		oldest := s.nextFor(now, ses)
		if oldest != nil && !s.mayStart(now, oldest) || len(s.bidding.bidders) > 0 && s.reserve(now, ses, oldest) {
			continue
		}
		if oldest == nil {
			return
		}
		s.assign(now, oldest, ses)
		s.assignBehind(now, oldest)
	}
}

// assign gives a queued task to a session with a free slot.
func (s *State) assign(now time.Time, e *entry, ses *Session) {
	k := e.key
	e.fn.queue.charge(k, e)
	s.passUrgentTurns(e, ses)
	s.countAttempt(now, k, e)
	s.leaveState(e)
	s.startAttempt(now, e, ses)
	e.current.key = k
	s.outdateRivals(now, e)
}

// assignUnqueued gives a new task to a session with a free slot, without queueing it.
func (s *State) assignUnqueued(now time.Time, e *entry, ses *Session) {
	s.become(e, task.Queued)
	k := e.fn.queue.findOrAddKey(e)
	e.fn.queue.charge(k, e)
	s.startAttempt(now, e, ses)
	if e.foreign() {
		e.fn.queue.dropIfIdle(k)
		return
	}
	s.countAttempt(now, k, e)
	e.current.key = k
}

// startAttempt assigns a task that is in no queue to a session with a free slot.
func (s *State) startAttempt(now time.Time, e *entry, ses *Session) {
	e.attempt++
	if e.foreign() {
		s.countForeign(e)
	} else {
		s.updateSubmitCredit(e.d != nil)
		if e.attempt > 1 && !e.continues() {
			e.fn.totals.Retried++
			s.measures.all.Retried++
		}
		e.fn.dispatched(now, now.Sub(e.due))
	}
	a := s.assignments.add(ses, int(e.attempt), now, false)
	s.assignments.giveToken(a, s.tasks.nextGeneration())
	a.trial = e.suspect()
	if e.d != nil {
		e.d.unsent = true // until Posted
		e.began(s.Wall(now), a)
	}
	s.run(e, a)
	if a.trial {
		ses.setTrial(a)
	}
	if ses.remote() {
		s.countHandover(e)
		ses.advanceRemoteTurn(e)
	} else {
		ses.advanceTurn(e)
	}
	x := s.addEffect(Assign, e)
	x.Ref, x.Session, x.Token, x.Attempt = e.ref, ses, a.token, int(a.attempt)
	w := &x.Task
	w.Function, w.Payload, w.Blob, w.Metadata = e.task.Function, e.task.Payload, e.task.Blob, e.task.Metadata
	w.Key, w.Priority = e.task.Key, uint8(e.task.Priority)
	w.Deadline, w.TakesBlob = e.task.Deadline, e.task.TakesBlob || e.d != nil
	if limit := e.task.AttemptTimeout; limit > 0 {
		w.AttemptMargin = max(e.task.Deadline.Sub(now)-limit, 0)
	}
	w.Last = int(e.failed)+1 >= e.task.MaxAttempts
	w.After, w.HasSaves = e.task.After(), e.task.HasSaves && e.d != nil
	w.HasJournal = e.inRun() && e.task.Durable.Run.Journal.Records > 0
	if e.d != nil && e.d.absent {
		w.Absent, w.Size = true, e.size
	}
	if ses.remote() {
		w.Origin = ses.originOf(e)
	}
}

// run makes a the current assignment of e. Call leaveState before.
func (s *State) run(e *entry, a *assignment) {
	s.become(e, task.Running)
	e.current = a
	e.fn.running++
	s.counts.running++
	e.awaitedAttempt = 0
	if e.d != nil {
		s.counts.runningDurables++
	}
	a.entry = e
	s.setTimer(e)
}

// cancelAssignment detaches an assignment from its task and asks the worker to stop.
// The assignment keeps its slot until the worker answers.
func (s *State) cancelAssignment(now time.Time, a *assignment, reason string) {
	s.sendCancel(now, a, reason)
	a.detach()
}

func (s *State) sendCancel(now time.Time, a *assignment, reason string) {
	if a.cancelSent {
		return
	}
	a.cancelSent, a.ensureExtra().cancelled = true, now
	s.orphanAssignment(now, a, reason)
	id, _ := a.names()
	s.effects = append(s.effects, Effect{
		Kind: CancelAssignment, Session: a.session, Token: a.token, Reason: reason, TaskID: id, Durable: a.durable(),
	})
}

// release frees the slot of an assignment that has ended at the worker. Call
// fillFreeSlots afterwards.
func (s *State) release(a *assignment) {
	ses := a.session
	list := ses.listOf(a)
	last := len(*list) - 1
	a.trial = false
	(*list)[a.pos] = (*list)[last]
	(*list)[a.pos].pos = a.pos
	(*list)[last] = nil
	*list = (*list)[:last]
	if ses.adopted != nil {
		delete(ses.adopted, a.token)
	}
	if ses.trial == a {
		ses.setTrial(ses.otherSuspect())
	}
	s.recycle(a)
}

// onTrial reports whether this is the current attempt of a suspect that runs apart.
func (a *assignment) onTrial() bool { return a.trial && a.entry != nil && a.entry.current == a }

// otherSuspect returns a suspect that the session holds, or nil. There may be several,
// because a worker may reclaim more than one.
func (ses *Session) otherSuspect() *assignment {
	for _, list := range [][]*assignment{ses.held, ses.pendingResults} {
		for _, a := range list {
			if a.trial {
				return a
			}
		}
	}
	return nil
}

func (s *State) recycle(a *assignment) {
	if a.cancelSent {
		s.orphanStopped(a.session, a.token, a)
	}
	s.uncount(a.key)
	s.assignments.free(a)
}

// seq returns the sequence number of its task, for sorting by order of acceptance; 0
// without a task.
func (a *assignment) seq() uint64 {
	if a.entry == nil {
		return 0
	}
	return a.entry.seq
}
