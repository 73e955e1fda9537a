package balance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/ring"
	"reparto/internal/core/task"
)

// Tags routes each task with a task.Task.WorkerTag to the worker that has this Registration.Tag.
//
// The task waits for that worker while the worker is busy, paused or draining, and for Options.RestartWait after its
// last session has left. The task then loses its tag, and any worker may take it. An unknown tag is dropped at once,
// except while workers are still reconnecting after the start.
type Tags struct {
	core *State

	targets map[targetName]*target
	// absent has the targets without a session. nextExpiry is the earliest until among them, or earlier; zero if there
	// is none.
	absent     map[*target]struct{}
	nextExpiry time.Time
	// expectedUntil is when the workers have had their time to reconnect after the start.
	expectedUntil time.Time
	lanes         int // of all targets
}

type targetName struct{ function, tag string }

// target is a worker, as the tagged tasks of one function see it.
type target struct {
	targetName
	table *Tags
	// sessions have the tag and offer the function: the worker's own, and one for each peer that it is connected to.
	sessions []*Session
	// until is how long tasks wait for the worker while it has no session.
	until time.Time
	// isGuess says that only a task has named the tag. Such a target is dropped with its last task.
	isGuess bool

	lanes             map[*lane]struct{} // nil if no task is queued
	ordinary, relayed laneTurns
}

// AwayWorker is a worker with a tag that takes no tasks of these functions now, but may do so later.
type AwayWorker struct {
	Tag       string
	Functions []string
}

// ExpectUntil makes a task with an unknown tag wait for its worker until the given time.
func (ts *Tags) ExpectUntil(until time.Time) { ts.expectedUntil = until }

// Away returns the workers of this balancer that have a tag, with the functions that State.Offers leaves out for them.
func (ts *Tags) Away() (all []AwayWorker) {
	for _, ses := range ts.core.sessions.all {
		if ses == nil || ses.Tag == "" || ses.remote() {
			continue
		}
		var functions []string
		for _, o := range ses.offers {
			if ts.core.draining || !ses.takesTasks() || o.fn.paused {
				functions = append(functions, o.fn.name)
			}
		}
		if len(functions) > 0 {
			all = append(all, AwayWorker{ses.Tag, functions})
		}
	}
	return all
}

// AwaitAway makes tasks wait for the workers that a peer has reported as Away. quiet is the longest time until the
// peer's next report.
func (ts *Tags) AwaitAway(now time.Time, workers []AwayWorker, quiet time.Duration) {
	until := now.Add(quiet + ts.restartWait())
	for _, w := range workers {
		for _, function := range w.Functions {
			t := ts.findOrAdd(targetName{function, w.Tag})
			t.isGuess = false
			ts.awaitUntil(t, until)
		}
	}
}

func (ts *Tags) restartWait() time.Duration {
	return max(ts.core.opt.RestartWait, ts.core.opt.ReconnectWindow)
}

func (ts *Tags) findOrAdd(name targetName) *target {
	t := ts.targets[name]
	if t != nil {
		return t
	}
	if ts.targets == nil {
		ts.targets, ts.absent = map[targetName]*target{}, map[*target]struct{}{}
	}
	name = targetName{strings.Clone(name.function), strings.Clone(name.tag)} // they may be parts of a large message
	t = &target{targetName: name, table: ts, isGuess: true}
	ts.targets[name] = t
	return t
}

// awaitUntil makes tasks wait for the worker at least until the given time, even if it has no session.
func (ts *Tags) awaitUntil(t *target, until time.Time) {
	t.until = clock.Later(t.until, clock.Later(until, ts.expectedUntil))
	if len(t.sessions) == 0 {
		ts.absent[t] = struct{}{}
		ts.nextExpiry = clock.Sooner(ts.nextExpiry, t.until)
	}
}

func (ts *Tags) endAbsence(t *target) {
	delete(ts.absent, t)
	if len(ts.absent) == 0 {
		ts.nextExpiry = time.Time{}
	}
}

func (ts *Tags) drop(t *target) {
	ts.endAbsence(t)
	delete(ts.targets, t.targetName)
	if len(ts.targets) == 0 { // a map never shrinks
		ts.targets, ts.absent = nil, nil
	}
}

// join records a session that has a tag.
func (ts *Tags) join(ses *Session) {
	for _, o := range ses.offers {
		t := ts.findOrAdd(targetName{o.fn.name, ses.Tag})
		t.sessions, t.isGuess = append(t.sessions, ses), false
		ts.endAbsence(t)
	}
}

// leave undoes join.
func (ts *Tags) leave(now time.Time, ses *Session) {
	for _, o := range ses.offers {
		t := ts.targets[targetName{o.fn.name, ses.Tag}]
		t.sessions = slices.DeleteFunc(t.sessions, func(other *Session) bool { return other == ses })
		ts.awaitUntil(t, now.Add(ts.restartWait()))
	}
}

// expire gives up the workers that have not come back in time. Their tasks keep their ranks.
func (ts *Tags) expire(now time.Time) {
	if ts.nextExpiry.IsZero() || ts.nextExpiry.After(now) {
		return
	}
	ts.nextExpiry = time.Time{}
	var released []*entry
	for t := range ts.absent {
		if t.until.After(now) {
			ts.nextExpiry = clock.Sooner(ts.nextExpiry, t.until)
			continue
		}
		for l := range t.lanes {
			released = slices.AppendSeq(released, l.tasks)
		}
		t.isGuess = false
		ts.drop(t)
	}
	// The same facts must give the same turns, whatever the order of the maps.
	slices.SortFunc(released, func(a, b *entry) int { return cmp.Compare(a.seq, b.seq) })
	for _, e := range released {
		ts.release(now, e)
	}
}

// release moves a tagged task from its lane to its place among the untagged tasks.
func (ts *Tags) release(now time.Time, e *entry) {
	f := e.fn
	f.queue.remove(e)
	e.task.Untag()
	e.big = f.ring.Classify(&e.task, e.size)
	f.queue.insert(e, nil)
	ts.core.setTimer(e)
	ts.core.assignWaiting(now, f) // Tick defers that until all have moved
}

// binds reports whether a task that may run from the given time on must wait for the worker that its tag names.
func (ts *Tags) binds(t *task.Task, from time.Time) bool {
	return ts.targets[targetName{t.Function, t.WorkerTag()}] != nil || from.Before(ts.expectedUntil)
}

// enqueue puts a tagged task into a lane. If its worker is gone, enqueue removes the tag instead, and returns false.
func (ts *Tags) enqueue(e *entry) bool {
	if !ts.binds(&e.task, e.due) {
		e.task.Untag()
		return false
	}
	t := ts.findOrAdd(targetName{e.fn.name, e.task.WorkerTag()})
	if t.isGuess {
		ts.awaitUntil(t, ts.expectedUntil)
	}
	e.big = false
	e.fn.queue.addTagged(e, t)
	return true
}

func (t *target) addLane(l *lane) {
	if t.lanes == nil {
		t.lanes = map[*lane]struct{}{}
	}
	t.lanes[l] = struct{}{}
	t.table.lanes++
}

func (t *target) dropLane(l *lane) {
	delete(t.lanes, l)
	t.table.lanes--
	if len(t.lanes) > 0 {
		return
	}
	t.lanes = nil
	if t.isGuess {
		t.table.drop(t)
	}
}

// local returns the worker's session with this balancer, or nil.
func (t *target) local() *Session {
	for _, ses := range t.sessions {
		if !ses.remote() {
			return ses
		}
	}
	return nil
}

// isServedBy reports whether one of the target's sessions gets its tasks. A peer does only if it is the only way.
func (t *target) isServedBy(ses *Session) bool { return !ses.remote() || t.local() == nil }

// freeSession returns the session that can take a new tagged task at once, or nil. Holds don't apply to a tagged task,
// since no better worker can take it.
func (ts *Tags) freeSession(t *task.Task) *Session {
	to := ts.targets[targetName{t.Function, t.WorkerTag()}]
	if to == nil {
		return nil
	}
	ses := to.local()
	if ses == nil || !ses.available || !ses.capacity().Accepts(t, sizeOf(t)) {
		return nil
	}
	return ses
}

// nextTagged returns the next task of f that waits for this very session, or nil.
func (f *function) nextTagged(ses *Session) *entry {
	t := f.queue.targets[ses.Tag]
	if t == nil || !f.isOpen() || !t.isServedBy(ses) {
		return nil
	}
	e := t.ordinary.next()
	if ses.Relays {
		e = firstOf(e, t.relayed.next())
	}
	return e
}

// nextFor returns the task of f that a free slot of ses should get, or nil. untagged is the next one without a tag.
func (ts *Tags) nextFor(now time.Time, f *function, ses *Session, untagged *entry) *entry {
	if untagged != nil && ses.remote() && !ts.core.Handovers.mayHandOver(now, untagged) {
		untagged = nil
	}
	return ts.firstBeside(f.nextTagged(ses), untagged)
}

// firstBeside is firstOf, but it also respects the share of submitted tasks. A tagged task is never durable.
func (ts *Tags) firstBeside(tagged, other *entry) *entry {
	isOwed := other != nil && other.d != nil && ts.core.submittedFirst()
	if tagged != nil && isOwed {
		return tagged
	}
	return firstOf(tagged, other)
}

// match is like State.match for the tagged tasks of f. It returns the given pair if that goes first. It costs a step
// for each session of f.
func (ts *Tags) match(f *function, e *entry, ses *Session) (*entry, *Session) {
	if ses == nil {
		e = nil
	}
	for _, other := range f.ring.Members {
		if !other.available {
			continue
		}
		tagged := f.nextTagged(other)
		if tagged != nil && ts.firstBeside(tagged, e) == tagged {
			e, ses = tagged, other
		}
	}
	return e, ses
}

// failIfTooLarge fails a tagged task whose worker does not accept its payload, and reports whether the task has left
// its queue.
func (ts *Tags) failIfTooLarge(now time.Time, e *entry, ses *Session) bool {
	if ring.Accepts(ses.MaxPayload, e.size) {
		return false
	}
	if !now.After(e.accepted) { // the caller of Submit has yet to set the waiter that gets the outcome
		ts.core.waitFor(e, task.WaitBackoff, now.Add(time.Millisecond))
		return true
	}
	f := &task.Failure{Reason: task.ReasonPayloadTooLargeForWorker, Message: fmt.Sprintf(
		"the payload has %d bytes, and the worker that has the request's session accepts at most %d; %s",
		e.size, ses.MaxPayload, task.RaiseWorkerLimit)}
	ts.core.finish(now, e, task.Outcome{State: task.Failed, Attempt: int(e.attempt), Failure: f}, task.CancelSuperseded)
	return true
}

// whyTaggedWaits describes what a queued task with a tag waits for, with the remedy if there is one.
func (e *entry) whyTaggedWaits() string {
	const worker = "the worker that has the request's session "
	t := e.lane().id.target
	ses := t.local()
	switch {
	case len(t.sessions) == 0:
		return worker + "is restarting, or takes no requests at another balancer"
	case ses == nil && e.task.Relayed:
		return worker + "is connected only to another balancer, and WebSockets don't cross the link; " +
			"connect each worker to all balancers"
	case ses == nil:
		return worker + "has no free slot at another balancer; try again later, or raise its --slots"
	case ses.draining:
		return worker + "is stopping"
	case ses.paused:
		return worker + "has paused, since its server is not ready"
	case e.task.Relayed && !ses.Relays:
		return worker + "does not relay WebSockets; upgrade it"
	case ses.free() > 0:
		return "a limit of the function has held the request back; try again later"
	}
	return worker + "has no free slot; try again later, or raise its --slots"
}

func (ts *Tags) bytes() int { return len(ts.targets)*targetBytes + ts.lanes*laneBytes }

// check verifies that the targets match the sessions and the lanes, and that each absent worker will be given up.
func (ts *Tags) check() error {
	sessions, lanes, absent := 0, 0, 0
	for _, t := range ts.targets {
		if err := ts.checkTarget(t); err != nil {
			return fmt.Errorf("tag %s of function %s: %w", t.tag, t.function, err)
		}
		sessions += len(t.sessions)
		lanes += len(t.lanes)
		absent += btoi(len(t.sessions) == 0)
	}
	for _, ses := range ts.core.sessions.all {
		if ses != nil && ses.Tag != "" {
			sessions -= len(ses.offers)
		}
	}
	if sessions != 0 || lanes != ts.lanes || absent != len(ts.absent) {
		return fmt.Errorf("the targets have %d sessions too many, %d of %d lanes, and %d of %d absent workers",
			sessions, lanes, ts.lanes, absent, len(ts.absent))
	}
	for _, f := range ts.core.functions {
		for tag, t := range f.queue.targets {
			if ts.targets[targetName{f.name, tag}] != t || len(t.lanes) == 0 {
				return fmt.Errorf("function %s has tag %s, which is gone or has no tasks", f.name, tag)
			}
		}
	}
	return nil
}

func (ts *Tags) checkTarget(t *target) error {
	f := ts.core.functions[t.function]
	for _, ses := range t.sessions {
		if ses.index < 0 || ses.Tag != t.tag || ses.offerOf(f) == nil {
			return fmt.Errorf("%s is not its session", ses.WorkerID)
		}
		isFree := ses.free() > 0 && ses.takesTasks()
		if isFree && f.nextTagged(ses) != nil {
			return fmt.Errorf("a task waits while %s is free", ses.WorkerID)
		}
	}
	open := 0
	for l := range t.lanes {
		open += btoi(l.place != nil)
	}
	for _, turns := range []*laneTurns{&t.ordinary, &t.relayed} {
		for _, o := range turns.byOwner {
			open -= o.lanes.Len()
		}
	}
	_, isAbsent := ts.absent[t]
	expires := isAbsent && !ts.nextExpiry.IsZero() && !ts.nextExpiry.After(t.until)
	switch {
	case open != 0:
		return fmt.Errorf("%d open lanes have no turn", open)
	case len(t.sessions) == 0 && !expires:
		return fmt.Errorf("it has no session, and no timer ends its wait at %v", t.until)
	case t.isGuess && len(t.lanes) == 0:
		return fmt.Errorf("only a task has named it, and none of its %d lanes is left", len(t.lanes))
	}
	return nil
}
