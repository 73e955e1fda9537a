package sim

import (
	"slices"
	"strings"
	"time"

	"reparto/client"
	"reparto/gen/reason"
	"reparto/internal/core/task"
)

var (
	contentIsKept    = newCheck(oneOutcome, "an attempt gets the task's payload and metadata")
	taskStays        = newCheck(oneOutcome, "an acknowledged task can be read")
	outcomeStays     = newCheck(oneOutcome, "an outcome does not change")
	successIsLast    = newCheck(oneOutcome, "no attempt follows a success")
	attemptsAreKept  = newCheck(oneOutcome, "a task fails after its number of attempts, and no earlier")
	oneCallback      = newCheck(oneOutcome, "an outcome has one callback")
	notEarly         = newCheck(inItsTime, "no attempt starts before its time")
	notLate          = newCheck(inItsTime, "no attempt starts after the deadline")
	deadlineStays    = newCheck(inItsTime, "the deadline does not move")
	expiresInTime    = newCheck(inItsTime, "a task ends at its deadline")
	lostDoesNotStart = newCheck(noStaleStart, "an attempt that was lost does not start much later")
	startsInContact  = newCheck(noStaleStart, "an attempt starts while its worker hears from the balancer")
	handlerIsStopped = newCheck(cancelArrives, "a handler learns of its cancel")
	outputIsWhole    = newCheck(wholeOutput, "a reader has the output of the attempt that counts")
)

// checkOneOutcome: an acknowledged task gets exactly one outcome, and keeps it until it is retried or
// its retention ends.
func (f *findings) checkOneOutcome(s *story) {
	about := []*story{s}
	for _, a := range s.attempts {
		f.judges(contentIsKept, false)
		if got := a.metadata[ownMetadata]; got != s.task.Metadata[ownMetadata] {
			f.report(oneOutcome, about, "attempt %d got the metadata %q", a.number, got)
		}
		if !s.task.After.Pipe && a.payload != string(s.task.Payload) {
			f.report(oneOutcome, about, "attempt %d got the payload %q", a.number, a.payload)
		}
	}
	for _, v := range s.sights {
		if v.Result != nil && !slices.Contains(s.results(never), string(v.Result)) {
			f.report(oneOutcome, about, "no attempt has returned the result %q", v.Result)
		}
		if s.acked && v.from > s.sent.to && f.judges(taskStays, f.mayBeGone(s, v.to)) && v.missing {
			f.report(oneOutcome, about, "the task is gone at %v", v.span)
		}
	}
	if s.submitted {
		return
	}
	f.checkOutcomeStays(s)
	for i, a := range s.attempts {
		if a.result == "" || a.cancelled != never {
			continue
		}
		// The result may be lost with its worker or its connection, or arrive after the attempt was given up.
		// A cancel may also come just before it, and a retry then starts another attempt.
		lost := !f.lastStretch(s, a.from) || f.givenUp(a) <= a.to || !f.undisturbed(span{a.to, a.to + time.Second}, a.meets)
		if f.judges(successIsLast, lost) && i+1 < len(s.attempts) {
			f.report(oneOutcome, about, "attempt %d follows a success, without a fault", s.attempts[i+1].number)
		}
	}
	f.checkAttempts(s)
	f.checkCallback(s)
	f.checkRepeats(s)
}

// checkOutcomeStays has a case for each sight after that of an outcome.
func (f *findings) checkOutcomeStays(s *story) {
	for i, first := range s.sights {
		for _, next := range s.sights[i+1:] {
			if !first.ended() || first.to >= next.from || next.missing {
				continue
			}
			retried := first.State != client.Succeeded && f.history.may(retries, s, span{first.from, next.to})
			changed := next.State != first.State || !next.Finished.Equal(first.Finished)
			if f.judges(outcomeStays, retried || !f.storedOnce(s)) && changed {
				f.report(oneOutcome, []*story{s}, "the outcome seen at %v has changed at %v", first.span, next.span)
			}
		}
	}
}

// checkAttempts: a handler that asks for a retry gets one until the task has used its attempts.
func (f *findings) checkAttempts(s *story) {
	v, seen := s.lastOutcome()
	most := s.task.MaxAttempts
	if most == 0 || s.script.Retries == 0 || !seen || len(s.script.Moves) > 0 {
		return
	}
	if !f.judges(attemptsAreKept, !f.storedOnce(s)) {
		return
	}
	early := reasonOf(v.Err) == string(reason.HandlerError) && v.FailedAttempts < most && s.task.ExpireAt.IsZero() && s.task.TTL == 0
	if early || v.FailedAttempts > most {
		f.report(oneOutcome, []*story{s}, "the task has ended after %d failures, and may have %d", v.FailedAttempts, most)
	}
}

// mayBeGone reports whether a task may have been deleted by a moment, by hand or after its retention. Both need an
// outcome.
func (f *findings) mayBeGone(s *story, by moment) bool {
	h := f.history
	return slices.ContainsFunc(h.versionsOf(s.id), func(v *version) bool {
		if !v.state.Terminal() || v.from > by {
			return false
		}
		ended := span{v.from, by}
		for _, next := range h.versionsOf(s.id) {
			retried := next.from > v.from && next.unfinished() && !next.new
			if retried && next.sure && !next.setBack && next.to < by {
				return false
			}
		}
		return h.may(deletions, s, ended) || h.at(v.finished)+f.retentionOf(v.state)-f.plan.tolerance() <= by
	})
}

func (f *findings) retentionOf(outcome task.State) time.Duration {
	if outcome == task.Failed || outcome == task.Expired {
		return max(f.plan.Retention, f.plan.FailedRetention)
	}
	return f.plan.Retention
}

// checkCallback: an outcome has one callback.
func (f *findings) checkCallback(s *story) {
	v, seen := s.lastOutcome()
	if s.task.OnFinish.Function == "" || !seen || !f.settled || !f.judges(oneCallback, !f.storedOnce(s)) {
		return
	}
	callbacks := 0
	for _, o := range f.history.stories {
		if o.foreign && o.task.Metadata["finished-task-id"] == s.id {
			callbacks++
		}
	}
	// The ID of a callback begins with that of its task, so a bulk action selects it too, even that of a clean-up.
	outcomes := 1 + len(f.history.revivals(s))
	if callbacks > outcomes || callbacks == 0 && !f.history.may([]actionKind{cancelAll}, s.root(), always) {
		f.report(oneOutcome, []*story{s}, "the outcome %s has %d callbacks", v.State, callbacks)
	}
}

// checkInItsTime: a task starts neither before its time nor after its deadline, and only the grace
// after a time without any balancer moves that.
func (f *findings) checkInItsTime(s *story) {
	for _, a := range s.attempts {
		if s.task.Delay > 0 && s.newTime == nil && f.judges(notEarly, !f.firstStretch(s, a.from)) && a.from < s.sent.from+s.task.Delay-f.plan.tolerance() {
			f.report(inItsTime, []*story{s}, "attempt %d starts before its time", a.number)
		}
	}
	switch {
	case !s.task.ExpireAt.IsZero():
		f.checkDeadline(s, f.history.at(s.task.ExpireAt))
	case s.submitted && s.refusal == string(reason.TaskExpired):
		f.checkDeadline(s, s.sent.to)
	}
}

func (f *findings) checkDeadline(s *story, deadline moment) {
	h, about, slack := f.history, []*story{s}, f.plan.tolerance()
	// Only a balancer that loads a task gives it the grace.
	mayBeGraced := f.outageAt(deadline) && h.firstTakeover(always) != never
	moved := func(by moment) bool { return !f.firstStretch(s, by) || mayBeGraced }
	for _, a := range s.attempts {
		// An assignment or a call may be on its way for as long as a network stalls.
		stalls := func(o *fault) bool { return o.kind != down && !o.hitsStore() && a.meets(o) }
		late := a.from > deadline+slack
		untilLate := span{min(deadline, s.sent.to), max(deadline+slack, a.from)}
		onItsWay := !h.calm(untilLate, stalls) || s.submitted && !f.quiet(s.sent)
		if f.judges(notLate, moved(a.from) || onItsWay) && late {
			f.report(inItsTime, about, "attempt %d starts after the deadline", a.number)
		}
	}
	for _, v := range s.sights {
		if v.missing || s.submitted {
			continue
		}
		if f.judges(deadlineStays, moved(v.to)) && (h.at(v.ExpireAt)-deadline).Abs() > 2*slack {
			f.report(inItsTime, about, "the deadline has moved to %s", short(h.at(v.ExpireAt)))
		}
		since, overdue := v.from-endsWithin-f.plan.wakeTime(), span{max(deadline, s.sent.to), v.from}
		judged := since > overdue.from && f.judges(expiresInTime, moved(v.to) || !f.quiet(span{since, v.to}))
		if judged && !v.ended() && f.isLate(h.stored[s.id], overdue, endsWithin) {
			f.report(inItsTime, about, "the task is unfinished %v after its deadline", v.from-deadline)
		}
	}
}

// outageAt reports whether no balancer may have been able to run a task at some time near its deadline.
func (f *findings) outageAt(deadline moment) bool {
	near := span{deadline - f.plan.Lease - 5*time.Second, deadline + startsWithin}
	for number := range f.plan.Balancers {
		name := balancerName(number)
		hit := func(o *fault) bool {
			concerned := o.target == "" || o.target == name
			return concerned && (o.kind == down || o.kind == isolateBalancer || o.hitsStore())
		}
		if f.history.calm(near, hit) {
			return false
		}
	}
	return true
}

// checkNoStaleStart: a worker starts no attempt once it must assume that its session was given up.
func (f *findings) checkNoStaleStart(s *story) {
	for _, a := range s.attempts {
		if f.judges(startsInContact, false) && !a.delivery.over.allowsStart(a.from, f.plan.Heartbeat) {
			f.report(noStaleStart, []*story{s}, "attempt %d starts after a silence, or after the end of its session", a.number)
		}
		lost := f.history.lossOf(a)
		if lost == never {
			continue
		}
		// A balancer that is cut off from the store goes on with the attempts that it has stored.
		replaced := f.plan.sharesStore() && !f.history.calm(span{a.delivery.at, a.from}, (*fault).hitsStore)
		if f.judges(lostDoesNotStart, replaced || !f.storedOnce(s)) && a.from > lost+f.unaware() {
			f.report(noStaleStart, []*story{s}, "attempt %d starts %v after it was given up", a.number, a.from-lost)
		}
	}
}

// allowsStart applies STARTING of worker.proto: no task starts after two intervals without a frame, until a frame
// arrives an interval after that gap, or returns a probe that was sent after it.
func (s *stream) allowsStart(at moment, interval time.Duration) bool {
	const atOnce = time.Millisecond // the worker decides just before the handler begins
	heard, gapEnded, doubtUntil := s.opened, moment(0), moment(0)
	for i, frame := range s.frames {
		if frame > at {
			break
		}
		if frame-heard > 2*interval+atOnce && heard != s.opened {
			gapEnded, doubtUntil = frame, frame+interval-atOnce
		}
		if sent, answers := s.answers[i]; answers && sent >= gapEnded {
			doubtUntil = 0
		}
		heard = frame
	}
	return at-heard <= 2*interval+atOnce && heard >= doubtUntil && at <= s.ended+atOnce
}

// checkCancelArrives: a cancel reaches the handler wherever it runs. The checks of order and of limits
// see whether its place stays taken.
func (f *findings) checkCancelArrives(s *story) {
	const within = 5 * time.Second
	var cancels []span
	if end, seen := s.lastOutcome(); seen && f.storedOnce(s) && reasonOf(end.Err) == string(reason.ParentFinished) {
		at := f.history.at(end.Finished)
		cancels = append(cancels, span{at - f.plan.tolerance(), at + f.plan.tolerance()})
	}
	for _, c := range f.history.actions {
		single := c.kind == cancelOne && c.named == s && c.state == client.Cancelled
		bulk := c.kind == cancelAll && c.reaches(s) && c.err == nil && s.acked && s.sent.to < c.from
		if (single || bulk) && c.to != never {
			cancels = append(cancels, c.span)
		}
	}
	for _, c := range cancels {
		for _, a := range s.attempts {
			if a.from > c.from || a.to < c.to {
				continue
			}
			due := c.to + within
			if !f.reachable(a, span{c.to, due}) {
				due = f.reconnected(a, c.to, within)
			}
			if f.judges(handlerIsStopped, f.givenUp(a) < due) && min(a.to, a.cancelled) >= due {
				f.report(cancelArrives, []*story{s}, "attempt %d has not learned of the cancel by %s", a.number, short(due))
			}
		}
	}
}

// reconnected returns the end of the first span of this length, from a moment on, in which no fault keeps
// the worker of an attempt from the holder of its task.
func (f *findings) reconnected(a *attempt, from moment, length time.Duration) moment {
	if f.plan.sharesStore() && f.plan.Workers[processNumber(a.worker)].Serves != everyBalancer {
		length += f.plan.ClaimWindow // it may be at another balancer, until the holder gives it up
	}
	return f.afterCalm(from, length, a.meets)
}

// reachable reports whether the worker of an attempt had a connection to each running balancer
// during a span.
func (f *findings) reachable(a *attempt, during span) bool {
	const reconnect = 15 * time.Second
	concerns := func(o *fault) bool { return !o.hitsWorker() || o.target == a.worker }
	if f.history.calm(span{a.from - reconnect, during.to}, concerns) {
		return true
	}
	// A worker that serves every balancer stays connected to the others while one is down.
	cuts := func(o *fault) bool {
		return concerns(o) && (o.kind != down || o.hitsWorker() || f.plan.Balancers == 1 || o.from > during.from)
	}
	others := func(o *fault) bool {
		return concerns(o) && !cuts(o) && o.overlaps(span{during.from - reconnect, during.to})
	}
	return f.plan.Workers[processNumber(a.worker)].Serves == everyBalancer && f.history.calm(span{during.from - reconnect, during.to}, cuts) &&
		len(slices.DeleteFunc(slices.Clone(f.history.faults), func(o *fault) bool { return !others(o) })) <= 1
}

// checkWholeOutput: the output of a finished task is that of the attempt whose outcome counts, whole,
// or counts its missing items.
func (f *findings) checkWholeOutput(s *story) {
	for _, r := range s.readings {
		winner := slices.IndexFunc(s.attempts, func(a *attempt) bool { return a.result != "" && a.result == string(r.task.Result) })
		if winner < 0 || !f.judges(outputIsWhole, !f.storedOnce(s)) {
			continue
		}
		var whole []string
		for i := range s.script.Items {
			whole = append(whole, strings.TrimSpace(string(itemOf(s.script, s.attempts[winner].number, i))))
		}
		if len(s.script.Moves) > 0 {
			f.checkOutputOfRun(s.attempts[winner], r, strings.Join(whole, ""))
			continue
		}
		foreign := slices.ContainsFunc(strings.SplitAfter(r.text, ";"), func(item string) bool { return item != "" && !slices.Contains(whole, item) })
		if foreign || strings.Count(r.text, ";")+r.skipped != len(whole) || r.skipped == 0 && r.text != strings.Join(whole, "") {
			f.report(wholeOutput, []*story{s}, "a reader has %q and %d skipped items, and attempt %d counts", r.text, r.skipped, s.attempts[winner].number)
		}
	}
}
