package balance

import (
	"slices"
	"time"

	"reparto/internal/core/task"
)

// Unassign takes back an assignment that was never sent. Its task waits again, after
// the given pause, as if it had not been assigned. A token that the session does not
// hold is ignored.
func (s *State) Unassign(now time.Time, ses *Session, token uint64, pause time.Duration) {
	a := s.assignments.find(ses, token)
	if a == nil {
		return
	}
	e := a.entry
	s.release(a)
	if e != nil && e.current == a {
		f := e.fn
		s.requeueUnassigned(now, e, pause)
		defer s.assignWaiting(now, f) // the session may take another task, or none
	} else if e != nil {
		e.removeLate(a)
	}
	s.fillFreeSlots(now, ses)
}

// requeueUnassigned makes a task wait again after its last attempt was never sent.
func (s *State) requeueUnassigned(now time.Time, e *entry, pause time.Duration) {
	e.undoAttempt()
	s.refundTokens(now, e)
	s.putBack(now, e, pause)
}

// putBack makes a task whose attempt has ended wait at its old place in the queue, after
// the given pause.
func (s *State) putBack(now time.Time, e *entry, pause time.Duration) {
	switch {
	case e.foreign():
		s.finish(now, e, task.Outcome{State: task.Cancelled}, task.CancelSuperseded)
	case s.draining && e.d == nil:
		s.cancelForShutdown(now, e)
	case pause > 0:
		s.waitFor(e, task.WaitBackoff, now.Add(pause))
	default:
		if e.due.After(now) { // it had waited for its worker, until then at most
			e.due = now
		}
		s.setWaits(e, 0, givenBack)
	}
}

// began and ended update the attempts of a durable task, in wall-clock times. They copy
// the list where necessary, because Changes may have returned it.
func (e *entry) began(wall time.Time, a *assignment) {
	e.d.addAttempt(task.Attempt{
		Number: int(a.attempt), Token: a.token, WorkerID: a.session.WorkerID, Principal: a.session.Principal,
		Started: wall,
	})
}

func (d *durable) addAttempt(a task.Attempt) {
	list := d.attempts
	if over := len(list) + 1 - task.MaxAttemptsKept; over > 0 {
		list = list[over:]
	}
	d.unsaved.add(attemptRange{from: int32(a.Number)})
	d.attempts = append(slices.Clip(list), a)
	d.graced = false
}

func (e *entry) ended(wall time.Time, token uint64, f *task.Failure) {
	if e.d == nil {
		return
	}
	for i := len(e.d.attempts) - 1; i >= 0; i-- {
		if e.d.attempts[i].Token == token {
			e.d.attempts = slices.Clone(e.d.attempts)
			again := !e.d.attempts[i].Ended.IsZero()
			e.d.unsaved.add(attemptRange{int32(e.d.attempts[i].Number), again})
			e.d.attempts[i].Ended, e.d.attempts[i].Failure = wall, f
			if f != nil && f.Stack != "" {
				from := task.TrimStacks(e.d.attempts)
				e.d.unsaved.add(attemptRange{int32(from), from > 0})
			}
			return
		}
	}
}

// ranAt records which worker of another balancer ran an attempt. Call ended next.
func (e *entry) ranAt(workerID string, token uint64) {
	if e == nil || e.d == nil {
		return
	}
	if i := slices.IndexFunc(e.d.attempts, func(a task.Attempt) bool { return a.Token == token }); i >= 0 {
		e.d.attempts = slices.Clone(e.d.attempts)
		e.d.attempts[i].WorkerID = workerID
	}
}

// resumed undoes ended, for an attempt that its worker has reclaimed.
func (e *entry) resumed(token uint64) { e.ended(time.Time{}, token, nil) }
