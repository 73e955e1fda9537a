package balance

import (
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
	pos           uint32           // in session.assignments or session.pendingResults
	attempt       int32
	cancelSent    bool    // the worker was asked to stop
	overdue       overdue // why it was asked to stop, although it stays the current attempt
	trial         bool    // the task is a suspect and runs apart from others
	resultPending bool    // finished before the session joined; its result follows, and it takes no slot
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
	endedUnasked     bool      // it was claimed with a result, and its handler had not been asked to stop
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
		r.taskID = e.task.ID
		r.function = e.fn.name
		r.durable = e.d != nil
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

// TokenOf returns the token under which the session holds an attempt of a task, or 0. It looks at each assignment.
func (ses *Session) TokenOf(taskID string, attempt int) uint64 {
	for _, a := range ses.assignments {
		if id, _ := a.names(); id == taskID && int(a.attempt) == attempt {
			return a.token
		}
	}
	return 0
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
	// Step is set only by State.SetRunningStep.
	Step task.StepTry
}

// cancelAssignment detaches an assignment from its task and asks the worker to stop.
// The assignment keeps its slot until the worker answers.
func (s *State) cancelAssignment(now time.Time, a *assignment, reason string) {
	s.sendCancel(now, a, reason)
	a.detach()
}

func (s *State) sendCancel(now time.Time, a *assignment, reason string) {
	if !a.cancelSent || a.overdue != notOverdue {
		s.Orphans.addAssignment(now, a, reason)
	}
	s.askToStop(now, a, reason)
}

// askToStop is sendCancel for an attempt that stays the current one, and so is no orphan.
func (s *State) askToStop(now time.Time, a *assignment, reason string) {
	if a.cancelSent {
		return
	}
	a.cancelSent, a.ensureExtra().cancelled = true, now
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
	for _, list := range [][]*assignment{ses.assignments, ses.pendingResults} {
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
		s.Orphans.stopped(a.session, a.token, a)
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
