package balance

import (
	"errors"
	"slices"
	"strings"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/balance/clock"
	"reparto/internal/core/balance/ledger"
	"reparto/internal/core/task"
)

// A suspended task has some of the task.HandlerWaits: until the end of its first sleep, for children, or for
// signals. Whichever is over first ends all.

// HandlerWait is a task.Suspend whose names were found.
type HandlerWait struct {
	task.ChildWait
	signals []string  // the names of the awaited signals; empty for other waits
	sleep   string    // the name of a sleep; likewise
	until   time.Time // the end of a sleep, as a time of facts
	began   time.Time
	ended   int // so many of the first Children have their outcomes
	// HasTimeout says that the handler can't notice its timeout until the balancer has answered this wait.
	HasTimeout bool
}

// Wait saves the end of a new sleep. The error is as for Save.
func (v Saver) Wait(wanted *task.Suspend) (*HandlerWait, error) {
	l, w := v.e.ledger(), &HandlerWait{began: v.now}
	if btoi(len(wanted.Children) > 0)+btoi(wanted.SleepName != "")+btoi(len(wanted.Signals) > 0) != 1 {
		return nil, task.StepErrorf(reason.InvalidStep, "a wait must name either children, a sleep or a signal")
	}
	if len(wanted.Signals) > 0 {
		if err := task.CheckSignalNames(wanted.Signals); err != nil {
			return nil, err
		}
		for _, name := range wanted.Signals {
			w.signals = append(w.signals, strings.Clone(name)) // without the memory of its frame
		}
		return w, nil
	}
	if wanted.SleepName != "" {
		step := task.Step{
			Name: wanted.SleepName, Kind: task.Sleep, Ended: v.s.Clock.At(v.now).Add(wanted.Sleep), Took: wanted.Sleep,
		}
		if err := v.Admit([]task.Step{step}); err != nil {
			return nil, err
		}
		index, known := l.Index(step.Name)
		if !known || l.At(index).Restart {
			index = v.put(step)
		}
		w.sleep = step.Name
		w.until = l.At(index).Ended.Add(-v.s.Clock.Ahead())
		return w, nil
	}
	for _, name := range wanted.Children {
		index, known := l.Index(name)
		if !known && v.e.runsRestored() {
			return nil, errSavesLost
		}
		if !known || l.At(index).Kind != task.ChildStep {
			return nil, task.StepErrorf(reason.InvalidStep,
				"the task has no child named %.128q: start it before the wait", name)
		}
		w.Children = append(w.Children, index)
	}
	slices.Sort(w.Children)
	w.Children = slices.Compact(w.Children)
	w.Any = wanted.Any
	return w, nil
}

// Over reports whether a wait is over.
func (v Saver) Over(w *HandlerWait) bool {
	l := v.e.ledger()
	switch {
	case len(w.signals) > 0:
		return slices.ContainsFunc(w.signals, l.SignalWaitIsOver)
	case w.sleep != "":
		return !w.until.After(v.now)
	case w.Any:
		return slices.ContainsFunc(w.Children, func(i int) bool { return l.At(i).State != task.None })
	}
	for w.ended < len(w.Children) && l.At(w.Children[w.ended]).State != task.None {
		w.ended++
	}
	return w.ended == len(w.Children)
}

// Deliver returns the indices of those children of a wait that have outcomes, and saves that the handler has
// seen them.
func (v Saver) Deliver(w *HandlerWait) (ended []int) {
	if v.now.After(w.began) { // the wait has kept its slot
		v.s.useRunPlace(v.now, v.e)
	}
	l := v.e.ledger()
	for _, i := range w.Children {
		if l.MarkSeen(i) {
			v.s.Writes.touch(v.e)
		}
		if l.At(i).State != task.None {
			ended = append(ended, i)
		}
	}
	return ended
}

// To run a handler again costs in proportion to what it has saved, so N waits would cost N squared. A
// large run therefore keeps an idle slot for a time in that proportion.
const (
	keepPerName  = 4 * time.Millisecond
	bytesPerName = 4 << 10 // cost as much as a name
	smallRun     = 32      // names, below which no slot is kept
	// After so many attempts, that was evidently too short for the run's children.
	manyReplays     = 4
	longKeepPerName = 2 * time.Second
	longestKeep     = 10 * time.Minute
	// keepBeforeTimeout bounds the time for a wait with a timeout, which is late by as much.
	keepBeforeTimeout = 250 * time.Millisecond
)

// KeepSlot returns for how much longer a wait that is not over should keep its slot; 0: the handler should
// suspend. Ask again soon, since other tasks may come to need the slot.
func (v Saver) KeepSlot(w *HandlerWait) time.Duration {
	e, run := v.e, v.e.task.Run()
	names := run.Names + run.SavedBytes()/bytesPerName
	if names < smallRun || v.s.slotNeeded(e) {
		return 0
	}
	end, earliest := w.began.Add(time.Duration(names)*keepPerName), w.until
	if len(w.Children) > 0 {
		n := e.ledger().At(w.Children[w.ended])
		switch child := v.s.tasks.byID[n.ChildID]; {
		case n.Restart || !w.Any && len(w.Children)-w.ended >= names/2: // few waits can be that large
			return 0
		case child == nil:
		case child.state == task.Scheduled && child.attempt == 0 && child.storedDue().After(v.now):
			// manual, or delayed
			earliest = child.storedDue()
		case e.attempt > manyReplays && !e.current.session.remote(): // slotNeeded does not know the queues of a peer
			end = w.began.Add(min(time.Duration(names)*longKeepPerName, longestKeep))
		}
	}
	if limit := e.current.started().Add(e.task.AttemptTimeout / 16); e.task.AttemptTimeout > 0 && limit.Before(end) {
		end = limit // the handler expects a wait to take none of its time
	}
	if d := e.task.Durable; d.DefaultTTL { // only the end of the attempt moves the deadline
		end = clock.Sooner(end, e.task.Deadline.Add(-d.TTL/16))
	}
	if w.HasTimeout {
		end = clock.Sooner(end, w.began.Add(keepBeforeTimeout))
	}
	if earliest.After(end) {
		return 0
	}
	if w.sleep != "" {
		end = w.until
	}
	return max(end.Sub(v.now), 0)
}

// slotNeeded reports whether the running task e may keep another from starting, or its worker from leaving.
func (s *State) slotNeeded(e *entry) bool {
	ses := e.current.session
	ready := func(o offer) bool { return o.fn.queue.first != nil && !o.fn.paused && !o.fn.queue.closed() }
	return s.draining || !ses.takesTasks() || e.fn.blocked || len(e.fn.queue.activeKeys) > 0 ||
		ses.free() <= ses.heldSlots() && (len(s.Bidding.bidders) > 0 || slices.ContainsFunc(ses.offers, ready))
}

// suspension is the sum of the waits with which a handler has ended its attempt.
type suspension struct {
	children []task.ChildWait
	signals  []string  // each name once
	until    time.Time // the end of the first sleep; zero if there is none
}

// collectWaits saves the ends of new sleeps. The error is as for Save.
func (v Saver) collectWaits(wanted []task.Suspend) (all suspension, _ error) {
	for i := range wanted {
		switch w, err := v.Wait(&wanted[i]); {
		case err != nil:
			return all, err
		case len(w.signals) > 0:
			all.signals = append(all.signals, w.signals...)
		case w.sleep == "":
			all.children = append(all.children, w.ChildWait)
		case all.until.IsZero() || w.until.Before(all.until):
			all.until = w.until
		}
	}
	slices.Sort(all.signals)
	all.signals = slices.Compact(all.signals)
	return all, nil
}

// suspend ends an attempt whose handler waits until the first of r.Suspend is over. failed is the
// task's outcome if these are refused.
func (s *State) suspend(now time.Time, e *entry, r *Result, failed task.Outcome) {
	v := Saver{s, e, now}
	var waits suspension
	var err error
	known := v.Open() // it is not after a restart; the next attempt then asks again
	if known {
		waits, err = v.collectWaits(r.Suspend)
	}
	if SavesLost(err) {
		s.retryFromStored(now, e, r.Token)
		return
	}
	if err != nil {
		s.refuseSuspension(now, e, r.Token, failed, err)
		return
	}
	suspended := task.Suspension(r.Suspend)
	e.ended(s.Clock.At(now), r.Token, suspended)
	e.lossesSinceFailure, e.keepsPlace = 0, false
	e.outdatePast()
	sleeps := !waits.until.IsZero()
	if !known || sleeps && !waits.until.After(now) || !e.ledger().Await(waits.children, waits.signals) {
		// A handler that keeps suspending for nothing must not circulate without rest.
		s.waitFor(e, task.WaitSleep, now.Add(s.reassignAfter(int(e.returned))))
		if e.returned == 0 {
			s.wake(now, e)
		}
		e.returned++
		return
	}
	run := e.task.Run()
	run.Awaited = e.ledger().Awaited()
	run.Place.Since = s.queuedSince(e).UnixNano()
	run.Inbox.Awaited = len(waits.signals) > 0
	if suspended.Step != "" {
		run.BackoffAfter = e.attempt
	}
	v.setSavedRun(run)
	s.outlastWait(now, e, clock.Later(now, waits.until))
	why, until := run.UntimedWaits(), e.task.Deadline
	if sleeps {
		until = clock.Sooner(waits.until, e.task.Deadline)
	}
	if why == 0 || until.Before(e.task.Deadline) {
		why |= task.WaitSleep
	}
	s.waitFor(e, why, until)
}

func (s *State) refuseSuspension(now time.Time, e *entry, token uint64, failed task.Outcome, err error) {
	failed.Failure = refusedWait(err)
	e.ended(s.Clock.At(now), token, failed.Failure)
	s.fail(now, e, failed)
}

func refusedWait(err error) *task.Failure {
	if misuse, is := errors.AsType[*task.StepError](err); is {
		return &task.Failure{Reason: string(misuse.Reason), Message: misuse.Message}
	}
	return &task.Failure{Reason: string(reason.QueueFull), Message: err.Error(), Retry: true}
}

// wake queues a suspended task.
func (s *State) wake(now time.Time, e *entry) {
	e.endSuspension()
	s.useRunPlace(now, e)
	s.endWait(now, e, task.HandlerWaits|task.WaitCancel)
}

// endSuspension ends the waits of e for children and signals, if it has any.
func (e *entry) endSuspension() {
	if run := e.task.Run(); run.UntimedWaits() != 0 {
		run.Awaited, run.Inbox.Awaited = 0, false
		e.task.SetRun(run)
	}
	if l := e.ledger(); l != nil {
		l.EndAwait()
	}
}

// continues reports whether the last attempt of e was suspended, and not for the next try of a step. The next
// attempt is then no retry.
func (e *entry) continues() bool {
	if e.d == nil || len(e.d.attempts) == 0 {
		return false
	}
	last := &e.d.attempts[len(e.d.attempts)-1]
	return last.Suspended() && !last.StepBacksOff()
}

// AwaitedChildren returns the IDs of the children for which a task is suspended, in any order.
func (s *State) AwaitedChildren(id string) []string {
	if e := s.tasks.byID[id]; e != nil && e.ledger() != nil {
		return e.ledger().AwaitedIDs()
	}
	return nil
}

// End returns when a wait has ended by the wall clock, or the zero time if it is not over.
func (v Saver) End(w *task.Suspend) time.Time { return v.e.ledger().End(w, v.s.Clock.At(v.now)) }

// page is ledger.Ledger.Page for the running attempt.
func (e *entry) page(selected ledger.Selection, wall time.Time, bytes int) *ledger.Page {
	p := e.ledger().Page(selected, wall, bytes)
	p.Looked = e.lastLook()
	return p
}

// lastLook returns the end of the last attempt whose decisions count. An older worker lets a late child beat its
// timeout, and records nothing of that, so a replay must not decide it anew.
func (e *entry) lastLook() time.Time {
	l, lastSave := e.ledger(), 0
	if l.Len() > 0 {
		lastSave = int(l.At(l.Len() - 1).Attempt)
	}
	for _, a := range slices.Backward(e.d.attempts) {
		if a.Failure == nil {
			continue
		}
		cutOff := a.Failure.Reason == task.ReasonWorkerLost || a.Failure.Reason == task.ReasonCancelled
		if !cutOff || a.Number <= lastSave {
			return a.Ended
		}
	}
	return time.Time{}
}
