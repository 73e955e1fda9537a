package balance

import (
	"time"

	"reparto/internal/core/task"
)

// This file has the rule by which task.KeepLatest and a debounce replace tasks. key_keep_latest.go and
// key_debounce.go find the tasks to which it applies.

// replacementClass groups tasks by how certain they are to run. A task's class decides which older tasks of its key the
// task may replace; see covers.
type replacementClass uint8

const (
	// acknowledged tasks were enqueued, and do not depend on their callers.
	acknowledged replacementClass = iota
	// attended tasks were submitted, and end when their callers leave.
	attended
	// reporting tasks are callbacks. Each reports another outcome, so they replace none.
	reporting
	// asking tasks are manual. They may never be answered, so they replace only each other.
	asking
	replacementClasses
)

func (e *entry) replacementClass() replacementClass {
	switch {
	case e.d == nil || e.task.Durable.Submitted:
		return attended
	case task.IsCallbackID(e.task.ID):
		return reporting
	case e.task.Manual():
		return asking
	}
	return acknowledged
}

// acknowledge makes a submitted task an enqueued one, because a call of Enqueue has joined it.
func (s *State) acknowledge(e *entry) {
	d := *e.task.Durable // the original is shared
	d.Submitted, e.task.Durable = false, &d
	s.setTimer(e) // MaxWait no longer applies
	s.Writes.touch(e)
	if r := e.candidate(); r != nil {
		r.unlink()
		r.link()
		s.KeepLatest.releaseIfFree(r)
	}
}

// covers reports whether a task of this replacement class may replace one of the other.
func (s replacementClass) covers(old replacementClass) bool {
	return s == acknowledged || s == old && s != reporting
}

// mayReplace reports whether e is at least as sure to run as an older task of its key. It must be
// on disk if it is durable, so that a crash can't lose both. Until it starts, it must also not be
// likelier to expire.
func (e *entry) mayReplace(old *entry, starts bool) bool {
	switch {
	case !e.replacementClass().covers(old.replacementClass()), e.d == nil && old.d != nil, e.d != nil && !e.confirmed():
		return false
	case starts:
		return true
	case e.waitsFor.Has(task.WaitDependencies): // they may fail
		return false
	case e.waitsFor.Has(task.TimedWaits) && !e.due.Before(e.task.Deadline): // it expires first
		return false
	}
	// Concurrent calls may be accepted in another order than that of their deadlines.
	return old.replacementClass() == attended || e.lifetime() >= old.task.Durable.TTL ||
		!e.task.Deadline.Before(old.task.Deadline.Add(-deadlineSlack))
}

// lifetime returns the time to live of a durable task, less what it had spent before it was
// accepted, as in an outbox.
func (e *entry) lifetime() time.Duration {
	return min(e.task.Durable.TTL, e.task.Deadline.Add(deadlineSlack).Sub(e.accepted))
}

// supersede cancels the waiting tasks that a new task replaces. It has been stored, or is not durable.
func (s *State) supersede(now time.Time, e *entry) {
	if r := e.candidate(); r != nil {
		s.KeepLatest.replaceCandidates(now, r)
	} else if e.fn.debounces(&e.task) {
		s.replaceUnstarted(now, e)
	}
}

// cancelReplaced ends a task that another has replaced. byID is empty if that one is not known.
func (s *State) cancelReplaced(now time.Time, e *entry, byID string) {
	by := "a newer task"
	if byID != "" {
		by = "the newer task " + byID
	}
	e.fn.totals.Superseded++
	s.measures.All.Superseded++
	s.finish(now, e, task.Outcome{State: task.Cancelled, Attempt: int(e.attempt), Failure: &task.Failure{
		Reason: task.CancelSuperseded, Message: by + " of the same key has replaced it",
	}}, task.CancelSuperseded)
}
