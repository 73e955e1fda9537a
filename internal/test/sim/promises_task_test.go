package sim

import (
	"slices"
	"strings"
	"time"

	"reparto/client"
	"reparto/gen/reason"
)

// checkOneOutcome: an acknowledged task gets exactly one outcome, and keeps it until it is retried or
// its retention ends.
func (f *findings) checkOneOutcome(s *story) {
	h, about := f.history, []*story{s}
	for _, a := range s.attempts {
		if !s.task.After.Pipe && a.payload != string(s.task.Payload) {
			f.report(oneOutcome, about, "attempt %d got the payload %q", a.number, a.payload)
		}
	}
	for _, v := range s.sights {
		if v.Result != nil && !slices.Contains(s.results(never), string(v.Result)) {
			f.report(oneOutcome, about, "no attempt has returned the result %q", v.Result)
		}
		if v.missing && s.acked && v.from > s.sent.to && !f.mayBeGone(s, v.to) {
			f.report(oneOutcome, about, "the task is gone at %v", v.span)
		}
	}
	if s.submitted || !f.unique(s) {
		return
	}
	for i, first := range s.sights {
		for _, next := range s.sights[i+1:] {
			revived := first.State != client.Succeeded && h.may(retries, s, span{first.from, next.to})
			if first.ended() && first.to < next.from && !next.missing && !revived && (next.State != first.State || !next.Finished.Equal(first.Finished)) {
				f.report(oneOutcome, about, "the outcome seen at %v has changed at %v", first.span, next.span)
			}
		}
	}
	for i, a := range s.attempts {
		again := i > 0 && s.attempts[i-1].result != "" && s.attempts[i-1].cancelled == never
		if again && f.once(s) && h.quiet(span{s.attempts[i-1].from, a.from}) {
			f.report(oneOutcome, about, "attempt %d follows a success, without a fault", a.number)
		}
	}
	f.checkCallback(s)
	f.checkRepeats(s)
}

// mayBeGone reports whether a task may have been deleted by a moment, by hand or after its retention.
func (f *findings) mayBeGone(s *story, by moment) bool {
	if f.history.may(deletions, s, span{0, by}) {
		return true
	}
	if v, seen := s.lastOutcome(); seen && !f.history.may(retries, s, span{v.from, by}) {
		return f.history.at(v.Finished)+f.retentionOf(v)-f.plan.tolerance() <= by
	}
	return s.sent.from+f.plan.Retention-f.plan.tolerance() <= by
}

func (f *findings) retentionOf(v sight) time.Duration {
	if v.State == client.Failed || v.State == client.Expired {
		return max(f.plan.Retention, f.plan.FailedRetention)
	}
	return f.plan.Retention
}

// checkCallback: an outcome has one callback.
func (f *findings) checkCallback(s *story) {
	v, seen := s.lastOutcome()
	if s.task.OnFinish.Function == "" || !seen || !f.once(s) || !f.settled {
		return
	}
	callbacks := 0
	for _, o := range f.history.stories {
		if o.foreign && o.task.Metadata["finished-task-id"] == s.id {
			callbacks++
		}
	}
	// The ID of a callback begins with that of its task, so a bulk action selects it too.
	if callbacks > 1 || callbacks == 0 && !f.history.may([]actionKind{cancelAll}, s, always) {
		f.report(oneOutcome, []*story{s}, "the outcome %s has %d callbacks", v.State, callbacks)
	}
}

// endsWithin is how long a task may outlast its deadline or its parent without a fault.
const endsWithin = 5 * time.Second

// checkInItsTime: a task starts neither before its time nor after its deadline, and only the grace
// after a time without any balancer moves that.
func (f *findings) checkInItsTime(s *story) {
	h, about, slack := f.history, []*story{s}, f.plan.tolerance()
	if !f.once(s) {
		return
	}
	deadline := never
	if s.submitted && s.refusal == string(reason.TaskExpired) {
		deadline = s.sent.to
	}
	if !s.task.ExpireAt.IsZero() {
		deadline = h.at(s.task.ExpireAt)
	}
	if f.outageAt(deadline) {
		deadline = never
	}
	for _, a := range s.attempts {
		if a.from < s.sent.from+s.task.Delay-slack {
			f.report(inItsTime, about, "attempt %d starts before its time", a.number)
		}
		// An assignment or a call may be on its way for as long as a network stalls.
		onItsWay := func(o *fault) bool { return o.kind != down && !o.hitsStore() }
		if a.from > deadline+slack && h.calm(span{min(deadline, s.sent.to), a.from}, onItsWay) && (!s.submitted || h.quiet(s.sent)) {
			f.report(inItsTime, about, "attempt %d starts after the deadline", a.number)
		}
	}
	for _, v := range s.sights {
		if !v.missing && !s.submitted && deadline != never && (h.at(v.ExpireAt)-deadline).Abs() > 2*slack {
			f.report(inItsTime, about, "the deadline has moved to %s", short(h.at(v.ExpireAt)))
		}
		if since := v.from - endsWithin; !v.missing && !v.ended() && since > max(deadline, s.sent.to) && h.quiet(span{since, v.to}) {
			f.report(inItsTime, about, "the task is unfinished %v after its deadline", v.from-deadline)
		}
	}
}

// outageAt reports whether no balancer may have been able to run a task at some time near its deadline.
func (f *findings) outageAt(deadline moment) bool {
	near := span{deadline - f.plan.Lease - 5*time.Second, deadline + recovery}
	for number := range f.plan.Balancers {
		name := balancerName(number)
		hit := func(o *fault) bool {
			return o.target == "" || o.target == name && (o.kind == down || o.kind == isolateBalancer || o.hitsStore())
		}
		if f.history.calm(near, hit) {
			return false
		}
	}
	return true
}

// checkNoStaleStart: a worker starts no attempt once it must assume that its session was given up.
func (f *findings) checkNoStaleStart(s *story) {
	if !f.unique(s) {
		return
	}
	for _, v := range s.sights {
		for _, known := range v.Attempts {
			for _, a := range s.attempts {
				ended := f.history.at(known.Ended)
				lost := reasonOf(known.Err) == string(reason.WorkerLost)
				// A balancer that is cut off from the store goes on with the attempts that it has stored.
				replaced := !f.history.calm(span{ended - recovery, ended}, func(o *fault) bool { return o.hitsStore() })
				if a.number == known.Number && lost && !replaced && a.from > ended+f.unaware() && f.once(s) {
					f.report(noStaleStart, []*story{s}, "attempt %d starts %v after it was given up", a.number, a.from-ended)
				}
			}
		}
	}
}

// checkCancelArrives: a cancel reaches the handler wherever it runs. The checks of order and of limits
// see whether its place stays taken.
func (f *findings) checkCancelArrives(s *story) {
	const within = 5 * time.Second
	var cancels []span
	if end, seen := s.lastOutcome(); seen && f.once(s) && reasonOf(end.Err) == string(reason.ParentFinished) {
		at := f.history.at(end.Finished)
		cancels = append(cancels, span{at - f.plan.tolerance(), at + f.plan.tolerance()})
	}
	for _, c := range f.history.actions {
		single := c.kind == cancelOne && c.named == s && c.state == client.Cancelled
		bulk := c.kind == cancelAll && c.batch == s.batch && c.err == nil && s.acked && s.sent.to < c.from
		if (single || bulk) && c.to != never {
			cancels = append(cancels, c.span)
		}
	}
	for _, c := range cancels {
		for _, a := range s.attempts {
			soon := span{c.to, c.to + within}
			if a.from > c.from || min(a.to, a.cancelled) < soon.to || f.givenUp(a) < soon.to {
				continue
			}
			if f.reachable(a, soon) {
				f.report(cancelArrives, []*story{s}, "attempt %d has not learned of the cancel after %v", a.number, within)
			}
		}
	}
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
	return f.plan.Workers[workerNumber(a.worker)].Serves == everyBalancer && f.history.calm(span{during.from - reconnect, during.to}, cuts) &&
		len(slices.DeleteFunc(slices.Clone(f.history.faults), func(o *fault) bool { return !others(o) })) <= 1
}

// checkWholeOutput: the output of a finished task is that of the attempt whose outcome counts, whole,
// or counts its missing items.
func (f *findings) checkWholeOutput(s *story) {
	for _, r := range s.readings {
		winner := slices.IndexFunc(s.attempts, func(a *attempt) bool { return a.result != "" && a.result == string(r.task.Result) })
		if winner < 0 || !f.unique(s) {
			continue
		}
		var whole []string
		for i := range s.script.Items {
			whole = append(whole, strings.TrimSpace(string(itemOf(s.script, s.attempts[winner].number, i))))
		}
		if len(s.script.Moves) > 0 {
			f.checkOutputOfRun(s, r, strings.Join(whole, ""))
			continue
		}
		foreign := slices.ContainsFunc(strings.SplitAfter(r.text, ";"), func(item string) bool { return item != "" && !slices.Contains(whole, item) })
		if foreign || !r.skipped && r.text != strings.Join(whole, "") {
			f.report(wholeOutput, []*story{s}, "a reader has %q (skipped: %t), and attempt %d counts", r.text, r.skipped, s.attempts[winner].number)
		}
	}
}
