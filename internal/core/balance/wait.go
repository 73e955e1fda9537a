package balance

import (
	"fmt"
	"time"

	"reparto/internal/core/task"
)

// Why is a task not running? If it is not in the tables, it is cold (see Pager) or another balancer has it.
// Otherwise entry.waitsFor names the reasons. If that is empty, the task is in its function's queue, and waits for:
//
//   - the function, while it is paused or loading, or the store, while that is down (State.next)
//   - a gate, while its key or its function is at a limit
//   - its turn, also behind cold tasks that are yet to be read
//   - a free session that accepts it, which is not any session if it is big or a suspect (State.match)
//   - the one worker that its tag names (Tags)
//
// setWaits fills the set, and leaveState empties it. A feature begins its wait with waitFor or addWait, and ends it
// with endWait. Only waitFor always causes a write; a feature that changes the task's data calls Writes.touch.
//
//	wait              begins in                          ends in
//	delay             waitForRunAt                       Tick, Reschedule
//	backoff           fail, putOff, putBack, loseAttempt Tick, Reschedule
//	sleep, children   suspend                            Tick, ResolveChild, Reschedule (the backoff of a step)
//	signal            suspend                            Inbox.Add
//	worker            awaitWorker, restore               resume, loseAttempt
//	older task        mayStart                           releaseIfFree
//	cancel            FreezeForCancel                    Tick
//	dependencies      impliedWaits                       Resolve
//	turn              impliedWaits, stepBack             stepUp
//	answer            impliedWaits                       Answer, which ends the task
//
// To add a kind of wait that follows from the task's own data, search for task.WaitDependencies and task.WaitAnswer,
// and decide at each place:
//
//  1. impliedWaits, storedDue and restore: it holds the task, also after a restart. checkWaits verifies these.
//  2. pinned: the task stays in memory, unless the fact that ends the wait reads it by its ID first.
//  3. admission.waitsOutsideQueue and admission_limits.go: it does not count as queued.
//  4. mayReplace: a task that may never run replaces none that would.
//  5. Where, FreezeForCancel, and task.Record.CheckReschedulable: what callers see, and may do meanwhile.

// queuePlacement is where a task goes in its queue when it waits for nothing any more.
type queuePlacement uint8

const (
	// atEnd is for a task whose rank is that of the present, or that of its task.RunPlace.
	atEnd queuePlacement = iota
	// byRank returns a task to the place that it had.
	byRank
	// givenBack is byRank for a task whose assignment was never sent. Its owner gets the turn back too.
	givenBack
)

// impliedWaits returns the waits that e has whatever else it waits for.
func (e *entry) impliedWaits() (waits task.Waits) {
	if e.d == nil {
		return 0
	}
	if e.task.Open() > 0 {
		waits |= task.WaitDependencies
	}
	if e.task.Manual() {
		waits |= task.WaitAnswer
	}
	if e.behind() {
		waits |= task.WaitTurn
	}
	return waits
}

// setWaits makes an unfinished task wait for exactly these things and its impliedWaits. If that is nothing,
// it queues the task. e.due must be the end of the timed waits, if there are any.
func (s *State) setWaits(e *entry, waits task.Waits, place queuePlacement) {
	s.leaveState(e)
	waits |= e.impliedWaits()
	e.waitsFor = waits
	if waits == 0 {
		s.becomeQueued(e, place)
		return
	}
	if e.state != task.Scheduled {
		s.become(e, task.Scheduled)
	}
	s.counts.scheduled++
	e.fn.scheduled++
	if waits.Has(task.WaitWorker) { // the attempt goes on counting against the limits
		e.key = e.countEarlier()
	}
	if waits.Has(task.WaitOlderTask) {
		e.candidate().block()
	}
	s.setTimer(e)
}

func (s *State) becomeQueued(e *entry, place queuePlacement) {
	s.become(e, task.Queued)
	s.counts.addQueued(e, 1)
	s.setTimer(e)
	switch {
	case e.isTagged() && s.Tags.enqueue(e):
	case place == givenBack:
		e.fn.queue.giveBack(e)
	case place == byRank:
		e.fn.queue.insert(e, nil)
	case s.Pager.parkIfBehind(e):
	case e.hasRunPlace():
		e.fn.queue.insert(e, nil)
	default:
		e.fn.queue.pushBack(e)
	}
}

// enqueue puts a new or restored task at the end of its queue, unless it has impliedWaits.
func (s *State) enqueue(e *entry) { s.setWaits(e, 0, atEnd) }

// waitFor replaces the waits of e. The timed ones end at until.
func (s *State) waitFor(e *entry, waits task.Waits, until time.Time) {
	e.due = until
	s.setWaits(e, waits, atEnd)
	s.Writes.touch(e)
}

// addWait adds to the waits of a task that no worker has.
func (s *State) addWait(now time.Time, e *entry, more task.Waits) {
	wasQueued := e.state == task.Queued
	s.setWaits(e, e.waitsFor|more, atEnd)
	if wasQueued {
		s.assignBehind(now, e)
	}
}

// endWait ends some waits of a SCHEDULED task, and the timed ones if they are over. A task that waits for
// nothing else is queued, and assigned if a slot is free.
func (s *State) endWait(now time.Time, e *entry, over task.Waits) {
	if !e.due.After(now) {
		over |= task.TimedWaits
	}
	if byTime := over.Has(e.waitsFor&task.TimedWaits) && !over.Has(task.WaitChildren); byTime && !e.keepsPlace {
		e.setRunPlace(task.RunPlace{})
	}
	if over.Has(e.waitsFor & task.HandlerWaits) {
		over |= task.HandlerWaits
		e.endSuspension()
		if !(e.waitsFor &^ over).Has(task.TimedWaits) {
			e.due = now // or a task that still waits for its turn would be stored as asleep
		}
		s.Writes.touch(e)
	}
	rest, place := e.waitsFor&^over|e.impliedWaits(), atEnd
	if rest == 0 || rest == task.WaitAnswer { // it is ready, for a worker or for its answer
		e.due = now
		s.Writes.touch(e)
	}
	if e.keepsPlace {
		place = byRank
	} else if rest == 0 && !e.hasRunPlace() {
		e.rank = s.rankOf(&e.task, now)
	}
	e.keepsPlace = e.keepsPlace && rest.Has(task.TimedWaits)
	s.setWaits(e, rest, place)
	if rest == 0 || rest == task.WaitAnswer {
		s.assignDue(now, e)
	} else {
		s.KeepLatest.join(now, e) // its delay may have ended
	}
}

// waitIsUp handles a SCHEDULED task when its due time has come.
func (s *State) waitIsUp(now time.Time, e *entry) {
	switch {
	case !e.waitsFor.Has(task.WaitWorker):
		s.endWait(now, e, task.TimedWaits)
	case s.Outage.prolongs(now, e):
		s.Outage.prolong(e)
	default:
		s.loseAwaited(now, e)
	}
}

// unassigned reports whether no worker has e, whatever it waits for.
func (e *entry) unassigned() bool {
	return e.state == task.Queued || e.state == task.Scheduled && !e.waitsFor.Has(task.WaitWorker)
}

// storedDue returns task.Record.Due, from which task.Record.Waits infers the waits again. For a running task, see
// crash_lifetime.go. This is the only function that encodes the state task.Record.NeverDue.
func (e *entry) storedDue() time.Time {
	untimed := e.waitsFor.Has(task.WaitAnswer|task.HandlerWaits) && !e.waitsFor.Has(task.TimedWaits)
	excused := e.current != nil && e.current.session.excusesTasks()
	neverDue := untimed || excused || e.waitsFor.Has(task.WaitDependencies)
	if neverDue {
		return e.task.Deadline
	}
	return e.due
}

// checkWaits verifies that a task is queued exactly while it waits for nothing, that each of its waits has
// its cause, and that the timed ones will end.
func (ck *checker) checkWaits(e *entry) error {
	// These name the exceptions, so that a new kind of wait is checked unless it is added to them.
	const (
		implied = ^(task.TimedWaits | task.HandlerWaits | task.WaitOlderTask)
		stored  = ^(task.TimedWaits | task.WaitTurn | task.WaitOlderTask)
	)
	w := e.waitsFor
	var r task.Record
	if e.d != nil && w != 0 {
		ck.core.record(e, &r)
	}
	wake, _ := ck.core.tasks.timers.Wake(e.ref.Index)
	switch {
	case (w != 0) != (e.state == task.Scheduled):
		return fmt.Errorf("it waits for %q", w)
	case !e.unassigned() && !w.Has(task.WaitWorker):
		return nil
	case w&implied != e.impliedWaits():
		return fmt.Errorf("it waits for %q, and should wait for %q", w, e.impliedWaits())
	case e.d != nil && !w.Has(task.WaitWorker) && w&stored != r.Waits()&stored:
		return fmt.Errorf("it waits for %q, and would wait for %q after a restart", w, r.Waits())
	case w.Has(task.WaitWorker) != (e.awaitedAttempt > 0):
		return fmt.Errorf("it waits for %q, and its awaited attempt is %d", w, e.awaitedAttempt)
	case w&(task.HandlerWaits&^task.WaitSleep) != e.task.Run().UntimedWaits():
		return fmt.Errorf("it waits for %q, and its run for %q", w, e.task.Run().UntimedWaits())
	case w.Has(task.TimedWaits) && wake.After(e.due):
		return fmt.Errorf("it waits for %q, and no timer ends that", w)
	}
	return nil
}

// assignDue is assignWaiting for a task that is queued after a wait, or was read from the store.
func (s *State) assignDue(now time.Time, e *entry) {
	f := e.fn
	if r := s.KeepLatest.join(now, e); e.replaced {
		s.cancelReplaced(now, e, "")
	} else if r != nil {
		if newer := r.replacement(); newer != nil {
			s.cancelReplaced(now, e, newer.entry.task.ID)
		} else {
			s.KeepLatest.replaceCandidates(now, r)
		}
	}
	s.assignWaiting(now, f)
}

// become changes the state of e. A change that task.State.MayBecome forbids is a bug,
// which Check reports.
func (s *State) become(e *entry, next task.State) {
	if !e.state.MayBecome(next) && s.illegalChange == "" {
		s.illegalChange = fmt.Sprintf("task %s went from %v to %v", e.task.ID, e.state, next)
	}
	e.state = next
	if e.marked && next != task.Running && !e.waitsFor.Has(task.WaitWorker) {
		s.Orphans.unmarkRunning(e)
	}
	if e.task.HasSaves && next != task.Scheduled {
		e.endSuspension()
	}
	if next == task.Queued && e.fn != nil {
		e.big = e.fn.ring.Classify(&e.task, e.size)
	}
	s.Writes.touch(e)
}

// leaveState removes e from the queue, the waits and the counts of its present state. The caller gives it the next.
func (s *State) leaveState(e *entry) {
	switch e.state {
	case task.Queued:
		e.fn.queue.remove(e)
		s.counts.addQueued(e, -1)
		if e.d != nil && len(e.fn.shelves) > 0 {
			s.Pager.leftQueue(e)
		}
	case task.Scheduled:
		s.counts.scheduled--
		e.fn.scheduled--
		s.uncount(e.key)
		e.key = nil
		if e.waitsFor.Has(task.WaitOlderTask) {
			e.candidate().unblock()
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
	default: // a new or finished task is in no queue or count
	}
}
