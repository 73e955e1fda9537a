package balance

import (
	"slices"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/task"
)

// expectedWorkers is the time after a start in which workers are still reconnecting. In
// it, the absence of a worker does not show that its function has none.
type expectedWorkers struct {
	until time.Time
	tasks []Ref // FailFast tasks that were accepted without a worker; they may have ended since
}

// ExpectWorkers makes Submit accept a FailFast task without a worker until the given
// time. If its function still has no worker then, or at the task's deadline, the task is
// CANCELLED with a failure of reason NO_WORKER.
func (s *State) ExpectWorkers(until time.Time) { s.sessions.expected.until = until }

// WorkersBy returns the time that ExpectWorkers has set.
func (s *State) WorkersBy() time.Time { return s.sessions.expected.until }

// endExpecting ends the FailFast tasks for which no worker has joined in time.
func (s *State) endExpecting(now time.Time) {
	if len(s.sessions.expected.tasks) == 0 || now.Before(s.sessions.expected.until) {
		return
	}
	for _, ref := range s.sessions.expected.tasks {
		if e := s.tasks.get(ref); e != nil && e.lacksWorker() {
			s.finish(now, e, noWorker(), task.CancelNoWorker)
		}
	}
	s.sessions.expected.tasks = nil
}

// lacksWorker reports whether e is a FailFast task that never ran, and whose function has
// no worker.
func (e *entry) lacksWorker() bool {
	return e.task.FailFast && e.d == nil && e.state == task.Queued && e.attempt == 0 && !e.fn.hasWorkerFor(&e.task)
}

func noWorker() task.Outcome {
	return task.Outcome{
		State: task.Cancelled, Failure: &task.Failure{Reason: task.CancelNoWorker, Message: ErrNoWorker.Error()},
	}
}

// Unclaimed returns how many tasks were ever restored as running, without those that their workers claimed in time.
func (s *State) Unclaimed() int { return s.sessions.unclaimed }

// SawRunning reports whether a claim names an attempt that a session of this State has held. An attempt that was only
// restored is none.
func (s *State) SawRunning(c Claim) bool {
	e := s.tasks.named(c.TaskID, c.Token)
	if e == nil {
		return false
	}
	if e.current != nil && e.current.token == c.Token {
		return true
	}
	past := e.findPast(c.Token, c.Attempt)
	return past != nil && !past.lastHeard.IsZero() && !past.predates
}

// ExpectClaims makes the claimed tasks that wait for their worker do so at least until the given time. It is for a
// worker that has come back, and can't register yet.
func (s *State) ExpectClaims(claims []Claim, until time.Time) {
	for _, c := range claims {
		e := s.tasks.named(c.TaskID, c.Token)
		isAwaited := e != nil && e.awaitedAttempt > 0 && e.past()[e.awaitedAttempt-1].token == c.Token
		if isAwaited && e.due.Before(until) {
			s.awaitWorkerUntil(e, until)
		}
	}
}

// awaitWorkerUntil sets how long e waits for its disconnected worker. It changes e.due only in memory, and leaves
// the timestamp Due in the task's stored record as it is. A balancer that loads the record after a crash needs the old
// Due to work out how long the attempt ran; see crash_lifetime.go.
func (s *State) awaitWorkerUntil(e *entry, until time.Time) {
	e.due = until
	s.setTimer(e)
	worker := e.past()[e.awaitedAttempt-1].worker
	if w := s.sessions.disconnected.byWorker[worker]; w != nil {
		w.until = clock.Later(w.until, until)
	}
}

// Reconnects reports whether the session's worker keeps its assignments when the balancer
// restarts, and claims them afterwards.
func (ses *Session) Reconnects() bool { return !ses.remote() && !ses.InProcess }

// RestartLosesWork reports whether a task runs that a restart would end, or begin again:
// one that is not durable, or whose worker can't claim it. It costs a step for each session.
func (s *State) RestartLosesWork() bool {
	return s.counts.running > s.counts.runningDurables || slices.ContainsFunc(s.sessions.all, func(ses *Session) bool {
		if ses == nil || ses.Reconnects() {
			return false
		}
		tasks, _ := ses.Unfinished()
		return tasks > 0
	})
}
