package balance

import (
	"cmp"
	"time"
)

// This file handles the answers of past attempts, and those that a worker has given to another balancer.

// LateResult handles an answer that a worker gave to another balancer. It is treated
// like a late answer of the worker's own session here, and the result means the same as
// that of Result. A failure counts only while the task waits for that worker.
func (s *State) LateResult(now time.Time, worker *Registration, r *Result) (durable bool) {
	e := s.tasks.byID[r.TaskID]
	durable = e.isUnsettled()
	switch awaited := e.awaitedFailure(worker, r); {
	case awaited != nil:
		s.undoLoss(e, awaited)
		e.awaitedAttempt = 0
		s.settle(now, e, r, endedAttempt{number: awaited.attempt, worker: worker.WorkerID})
	case e.isCurrentSuccess(worker, r):
		attempt := int(e.current.attempt)
		e.ended(s.Clock.At(now), r.Token, nil)
		s.succeed(now, cmp.Or(r.WorkerID, worker.WorkerID), e, attempt, r)
	default:
		s.answerLate(now, worker, e, r)
	}
	s.assignReopened(now)
	return durable
}

// awaitedFailure returns the attempt for whose worker a durable task waits, if r is the failure of that attempt.
// Otherwise it returns nil. e may be nil.
func (e *entry) awaitedFailure(worker *Registration, r *Result) *pastAttempt {
	if r.Failure == nil || !e.isUnsettled() || e.awaitedAttempt == 0 {
		return nil
	}
	p := &e.past()[e.awaitedAttempt-1]
	isThatAttempt := p.token == r.Token && p.attempt == r.Attempt && worker.mayHaveRun(e, p)
	if !isThatAttempt || !e.mayResume(p) || p.overdue != notOverdue {
		return nil
	}
	return p
}

// isCurrentSuccess reports whether r is the success of the attempt that still counts as running. A worker may notice a
// broken connection, and reach another balancer, before this one notices anything. e may be nil.
func (e *entry) isCurrentSuccess(worker *Registration, r *Result) bool {
	if e == nil || e.current == nil || r.Failure != nil || e.mayMissPieces(r) {
		return false
	}
	a := e.current
	isThatAttempt := a.token == r.Token && !e.ofEarlierLife(int(a.attempt))
	return isThatAttempt && worker.mayHaveRun(e, a.asPast())
}

// answerLate handles the answer of a past attempt.
func (s *State) answerLate(now time.Time, worker *Registration, e *entry, r *Result) {
	if e == nil || e.state.Terminal() || r.Failure != nil || e.mayMissPieces(r) {
		return
	}
	if e.task.HasSaves && r.Attempt < int(e.attempt) { // the result may not follow from the saved steps
		return
	}
	if e.ofEarlierLife(r.Attempt) {
		return
	}
	if p := e.findPast(r.Token, r.Attempt); p == nil || !worker.mayHaveRun(e, p) {
		return
	}
	if e.wasLost(r.Token) {
		e.totalLost = max(0, e.totalLost-1)
	}
	e.ended(s.Clock.At(now), r.Token, nil)
	s.succeed(now, cmp.Or(r.WorkerID, worker.WorkerID), e, r.Attempt, r)
}
