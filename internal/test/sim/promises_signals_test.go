package sim

import (
	"slices"
	"strings"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/core/task"
)

var (
	signalIsStored  = newCheck(signalsArrive, "an acknowledged signal is stored before, and stays visible")
	signalTakenOnce = newCheck(signalsArrive, "a receive keeps its signal, which no other has")
	signalsInOrder  = newCheck(signalsArrive, "no receive passes over an earlier signal")
	signalRefused   = newCheck(signalsArrive, "a closed inbox, an outcome and a used ID refuse a signal")
	signalWakes     = newCheck(signalsArrive, "a run is not suspended for a signal that it has")
	timeoutStays    = newCheck(decisionsStay, "a wait with a timeout ends the same way in each attempt")
	cleanUpIfNeeded = newCheck(cleanUpsRun, "a clean-up starts only after its parent has ended without success")
	cleanUpNotLost  = newCheck(cleanUpsRun, "a clean-up is skipped only after a success")
	cleanUpSpared   = newCheck(cleanUpsRun, "a bulk cancel leaves a clean-up alone")
	rewindKeeps     = newCheck(cleanUpsRun, "a retry from a name keeps the earlier steps")
)

// checkSignalsStay: an acknowledged signal is in the inbox once, whatever became of its task, and a refused one is not.
func (f *findings) checkSignalsStay(s *story) {
	about := []*story{s}
	for _, c := range s.signals {
		if !f.judges(signalIsStored, !f.storedOnce(s)) {
			continue
		}
		has := func(v *version) bool { return slices.Contains(v.signals, c.text) }
		if c.acked() && !f.storedBy(s, c.to, has) {
			f.report(signalsArrive, about, "%v was acknowledged before it was stored", c)
		}
		f.checkSignalRefused(s, c)
		copies := 0
		for _, shown := range s.inbox {
			if shown.ID == c.text {
				copies++
			}
		}
		refused := reasonOf(c.err) == string(reason.InboxClosed) || reasonOf(c.err) == string(reason.TaskFinished)
		// A copy of a refused call may still be on its way, and meet the task after a retry.
		if s.inboxRead && (copies > 1 || c.acked() && copies == 0 || refused && copies > 0 && f.lastStretch(s, c.from)) {
			f.report(signalsArrive, about, "the inbox has %d copies of %v", copies, c)
		}
	}
	for _, v := range f.history.versionsOf(s.id) {
		if v.awaitsSignal && f.judges(signalWakes, false) && v.unreadSignals > 0 {
			f.report(signalsArrive, about, "the run waits for a signal at %v, and has one", v.span)
		}
	}
}

// checkSignalRefused: no signal is acknowledged that the handler can't get any more.
func (f *findings) checkSignalRefused(s *story, c *signalling) {
	if c.conflictAcked {
		f.report(signalsArrive, []*story{s}, "another value was acknowledged under the ID of %v", c)
	}
	closed := f.history.stored[s.id].endedSince(c.to)
	for _, call := range s.calls {
		if call.kind == closeInbox && call.err == nil && f.keepsNames(s, span{call.from, c.to}) {
			closed = min(closed, call.to)
		}
	}
	if closed < c.from && f.judges(signalRefused, false) && c.acked() {
		f.report(signalsArrive, []*story{s}, "%v was acknowledged, and the inbox is closed since %s", c, short(closed))
	}
}

// checkSignalsTaken: each signal is taken once, and in the order of arrival.
func (f *findings) checkSignalsTaken(s *story) {
	for rewinds := range 1 + f.history.stretchOf(s, afterAllAttempts).rewinds {
		f.checkSignalsTakenAfter(s, rewinds)
	}
}

// checkSignalsTakenAfter judges the attempts that follow so many retries from a name.
func (f *findings) checkSignalsTakenAfter(s *story, rewinds int) {
	about, values, takenBy := []*story{s}, map[string]string{}, map[string]string{}
	for _, c := range s.calls {
		if c.kind != receive && c.kind != closeInbox || c.err != nil {
			continue
		}
		if f.history.stretchOf(s, c.attempt).rewinds != rewinds || !f.judges(signalTakenOnce, !f.storedOnce(s)) {
			continue
		}
		if first, again := values[c.name]; again && first != c.value {
			f.report(signalsArrive, about, "%s has got %q, and then %q", c.name, first, c.value)
		}
		values[c.name] = c.value
	}
	var order []string // of the signals that were taken
	for _, m := range s.script.Moves {
		value, returned := values[m.Name]
		if !returned {
			continue
		}
		for text := range strings.SplitSeq(value, ",") {
			if text == "" || text == timedOut {
				continue
			}
			sent := slices.ContainsFunc(s.signals, func(c *signalling) bool { return c.text == text })
			if !sent || takenBy[text] != "" {
				f.report(signalsArrive, about, "%s has got %q, which was not sent, or which %q has", m.Name, text, takenBy[text])
			}
			takenBy[text], order = m.Name, append(order, text)
		}
		f.checkNoneIsPassedOver(s, m, value, order)
	}
}

// checkNoneIsPassedOver is for a move that has returned value. order has the signals that were taken until then.
func (f *findings) checkNoneIsPassedOver(s *story, m move, value string, order []string) {
	// A timeout or a closing proves that all were taken that were acknowledged before it was written.
	proved := moment(0)
	for _, v := range slices.Backward(f.history.versionsOf(s.id)) {
		if slices.Contains(v.steps, m.Name) && (value == timedOut || m.Kind == closeInbox) {
			proved = v.from
		}
	}
	for _, c := range s.calls { // a signal that came after the timeout had passed stays, however late that is written
		if c.kind == receive && c.name == m.Name {
			proved = min(proved, c.from+m.Takes-f.plan.tolerance())
		}
	}
	for _, earlier := range s.signals {
		if !earlier.acked() || !f.judges(signalsInOrder, false) {
			continue
		}
		at := slices.Index(order, earlier.text)
		overtakes := func(later *signalling) bool {
			place := slices.Index(order, later.text)
			return earlier.to < later.from && place >= 0 && (at < 0 || place < at)
		}
		if at < 0 && earlier.to < proved || slices.ContainsFunc(s.signals, overtakes) {
			f.report(signalsArrive, []*story{s}, "%s has passed over %v", m.Name, earlier)
		}
	}
}

func (f *findings) checkTimeoutsStay(s *story) {
	for _, c := range s.calls {
		if c.kind == timedCall && c.err == nil && f.judges(timeoutStays, !f.storedOnce(s)) && c.value != "true" {
			f.report(decisionsStay, []*story{s}, "in attempt %d, the wait %s has ended in another way", c.attempt, c.name)
		}
	}
}

// checkCleanUp: a clean-up runs if, and only if, its parent ends without success.
func (f *findings) checkCleanUp(s *story) {
	if !s.cleanUp {
		return
	}
	about, parent := []*story{s, s.parent}, f.history.stored[s.parent.id]
	for _, a := range s.attempts {
		gone := f.mayBeGone(s.parent, a.from) // a parent that is missing counts as failed
		failed := parent.mayBe(func(v *version) bool { return !v.unfinished() && v.state != task.Succeeded })
		needed := slices.ContainsFunc(failed, span{0, a.from}.overlaps)
		if f.judges(cleanUpIfNeeded, gone) && !needed {
			f.report(cleanUpsRun, about, "attempt %d of the clean-up starts before a failure of its parent", a.number)
		}
	}
	end, seen := s.lastOutcome()
	if seen && reasonOf(end.Err) == string(reason.ParentSucceeded) && f.judges(cleanUpNotLost, false) {
		if !f.storedBy(s.parent, never, func(v *version) bool { return v.state == task.Succeeded }) {
			f.report(cleanUpsRun, about, "the clean-up was skipped, and its parent has not succeeded")
		}
	}
}

// checkCleanUpSpared: a bulk cancel of its batch does not end a part of a clean-up.
func (f *findings) checkCleanUpSpared(b *action, s *story) {
	end, seen := s.lastOutcome()
	wasUnfinished := seen && s.sent.from < b.from && f.history.at(end.Finished) >= b.from
	if !wasUnfinished {
		return
	}
	byItsID := f.history.may([]actionKind{cancelOne}, s, always)
	if f.judges(cleanUpSpared, byItsID) && reasonOf(end.Err) == string(reason.TaskCancelled) {
		f.report(cleanUpsRun, []*story{s}, "the clean-up was cancelled with its batch: %v", b)
	}
}

// checkRewinds: no step runs again that each retry from a name has kept.
func (f *findings) checkRewinds(s *story) {
	if len(s.rewinds) == 0 {
		return
	}
	first := s.rewinds[0]
	for _, kept := range first.kept {
		forgets := func(r rewind) bool {
			return !slices.ContainsFunc(r.kept, func(o client.Step) bool { return o.Name == kept.Name })
		}
		again := func(c namedCall) bool {
			return c.kind == stepBody && c.name == kept.Name && c.from > first.at && c.attempt > kept.Attempt
		}
		judged := !slices.ContainsFunc(s.rewinds, forgets) && f.judges(rewindKeeps, !f.storedOnce(s))
		if judged && slices.ContainsFunc(s.calls, again) {
			f.report(cleanUpsRun, []*story{s}, "the step %s runs again after a retry from a later name", kept.Name)
		}
	}
}

// signalsIn returns the IDs of the signals among the notes of a change.
func signalsIn(notes []task.Note) (ids []string) {
	all := task.SignalNotes("", 0, task.MaxSignals-1)
	for _, n := range notes {
		if n.Name < all.From || n.Name >= all.Before {
			continue
		}
		if saves, err := task.ParseSaves([]task.Note{{Name: all.From, Body: n.Body}}); err == nil {
			ids = append(ids, saves.Signals[0].ID)
		}
	}
	return ids
}
