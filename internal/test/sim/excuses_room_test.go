package sim

import (
	"slices"
	"strconv"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/problem"
)

// This file decides when a full quota or full memory is a valid reason for a task to wait. Such waits are exceptions to
// the promise "Every task ends without an operator" (number 16 in docs/reference/promises.md). When a balancer reports a
// full quota or full memory, the simulation's checks believe the report only if the store really had enough tasks to
// reach that limit.

// A childRefusal records that a workflow tried to start a child task, and the balancer refused with QUEUE_FULL.
type childRefusal struct {
	at      moment
	attempt int
	limit   int // the quota or memory limit that was reached, according to the error
}

// noteRefusals reads the balancer's reply to a worker that has asked to start child tasks, and records each child that
// was refused with QUEUE_FULL.
func (h *history) noteRefusals(answer *pb.Saved) {
	h.mu.Lock()
	defer h.mu.Unlock()
	assigned := h.tokens[answer.GetToken()]
	s := h.byID[assigned.task]
	for _, child := range answer.GetChildren() {
		refusal := child.GetError()
		if s == nil || refusal.GetReason() != string(reason.QueueFull) {
			continue
		}
		// If the error names no limit, this gives 0, and the checks won't accept the refusal as a reason for a delay.
		limit, _ := strconv.Atoi(refusal.GetMetadata()["limit"])
		s.childRefusals = append(s.childRefusals, childRefusal{h.now(), assigned.number, limit})
	}
}

// wasRefused reports whether a balancer has refused a child of this attempt with QUEUE_FULL.
func (a *attempt) wasRefused() bool {
	return slices.ContainsFunc(a.story.childRefusals, func(r childRefusal) bool { return r.attempt == a.number })
}

// lackOfRoom returns why a balancer refused to start a child of workflow s in the given period: "quota", "memory" or
// "limit on jobs". A refusal counts only if enough tasks existed to reach that limit. Without such a refusal, lackOfRoom
// returns "".
func (f *findings) lackOfRoom(s *story, within span) string {
	for _, r := range s.childRefusals {
		lately := span{r.at - startsWithin, r.at}
		switch {
		case !within.has(r.at):
		case r.limit == f.plan.Quota && slices.ContainsFunc(f.quotaMayBeFull(s.owner), lately.overlaps):
			return "quota"
		case r.limit == f.plan.MaxMemory && slices.ContainsFunc(f.memoryMayBeFull(), lately.overlaps):
			return "memory"
		case r.limit == f.plan.MaxDurable && slices.ContainsFunc(f.jobsMayBeAtLimit(), lately.overlaps):
			return "limit on jobs"
		}
	}
	return ""
}

// beforeRefusal returns the periods in which a balancer is allowed to delay its answer after workflow s has asked to
// start a child task. If the quota or the memory is full, the balancer waits about 3 s for room, and only then refuses.
func (f *findings) beforeRefusal(s *story, asked moment) spans {
	const patience = 3100 * time.Millisecond
	full := slices.Concat(f.quotaMayBeFull(s.owner), f.memoryMayBeFull())
	return full.within(spans{{asked, asked + patience}})
}

// quotaMayBeFull returns the periods in which an owner may have had as many unfinished tasks as its quota allows.
func (f *findings) quotaMayBeFull(owner string) spans {
	if owner != quotaOwner || f.plan.Quota == 0 {
		return nil
	}
	open := f.history.whenStored(func(t *storedTask, v *version) bool { return t.line.owner == owner && v.unfinished() })
	for _, s := range f.history.stories {
		if s.submitted && s.owner == owner {
			open = append(open, s.sent)
		}
	}
	return open.atLeast(f.plan.Quota)
}

// jobsMayBeAtLimit returns the periods in which the cluster had as many unfinished tasks as one balancer accepts.
func (f *findings) jobsMayBeAtLimit() spans {
	if f.plan.MaxDurable == 0 {
		return nil
	}
	open := f.history.whenStored(func(_ *storedTask, v *version) bool { return v.unfinished() })
	return open.atLeast(f.plan.MaxDurable)
}

// memoryMayBeFull returns the periods in which the cluster had enough unfinished tasks to fill one balancer's memory.
func (f *findings) memoryMayBeFull() spans {
	const connectionBytes = 64 << 10 // the memory that connections may use, even without any task
	const mostTaskBytes = 12 << 10   // a generous estimate of the memory that an average task uses
	open := f.history.whenStored(func(_ *storedTask, v *version) bool { return v.unfinished() })
	return open.atLeast(max(1, (f.plan.MaxMemory-connectionBytes)/mostTaskBytes))
}

// whenStored returns, for each task, the periods in which its state in the store satisfied the predicate `accept`. If
// it is unknown whether a write took effect, both the old and the new state count. One task's periods don't overlap.
func (h *history) whenStored(accept func(*storedTask, *version) bool) (all spans) {
	for _, t := range h.storedInOrder {
		all = append(all, t.mayBe(func(v *version) bool { return accept(t, v) }).merged()...)
	}
	return all
}

// noteShortages records the periods in which, by a balancer's own report, work has waited for free memory. The
// simulation polls these reports each second.
func (h *history) noteShortages(stalls []problem.Stall) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range stalls {
		if s.Kind == problem.Memory {
			now := h.now()
			h.shortages[s.Function] = append(h.shortages[s.Function], span{now - s.For, now + time.Second}).merged()
		}
	}
}

// dropUnprovedShortages verifies the balancers' reports of full memory, since a false report would excuse a late task.
// It trims each report to the periods in which enough tasks existed to fill the memory. There are two kinds of report,
// and each must meet one more condition:
//   - "No memory to take over another balancer's tasks" counts only after some balancer has had a fault.
//   - "No memory to start tasks of function F" counts only while a task of F was running with saved steps, since those
//     steps take up memory.
func (f *findings) dropUnprovedShortages() {
	h := f.history
	for function, reported := range h.shortages {
		cause := h.whenStored(func(t *storedTask, v *version) bool {
			return t.line.function == function && v.state == task.Running && v.hasSaves
		})
		if function == "" {
			for _, trouble := range f.troubled(ofBalancers) {
				cause = append(cause, span{trouble.from, never})
			}
		}
		h.shortages[function] = reported.within(cause).within(f.memoryMayBeFull())
	}
}

// withoutShortages returns the parts of a task's wait that a lack of memory does not excuse. It removes the periods in
// which a balancer lacked the memory to take over another balancer's tasks, or to start tasks of this function. If the
// wait is acceptable only thanks to that removal, withoutShortages increments a counter, so that the simulation's
// statistics show how often this excuse was needed.
func (f *findings) withoutShortages(wait spans, function string) spans {
	h := f.history
	adopted := wait.without(h.shortages[""])
	left := adopted.without(h.shortages[function])
	switch {
	case f.isTooLong(left.longest()):
	case f.isTooLong(adopted.longest()):
		h.counts["exception: a task waits while steps fill the memory"]++
	case f.isTooLong(wait.longest()):
		h.counts["exception: a task waits for a balancer with room"]++
	}
	return left
}

// shortagesOf returns the periods in which a balancer lacked the memory to take over another balancer's tasks, or to
// start tasks of this function.
func (h *history) shortagesOf(function string) spans {
	return slices.Concat(h.shortages[""], h.shortages[function])
}
