package sim

import (
	"slices"
	"strconv"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/core/task"
	"reparto/internal/engine/stall"
)

// This file has the exceptions of promise 16. A refusal or a stall says when a balancer has made tasks wait. It
// excuses that only if the stored tasks could have reached the limit.

// A childRefusal is an answer to a save that has found no room for a child.
type childRefusal struct {
	at      moment
	attempt int
	limit   int // the value of the limit that it names
}

// noteRefusals records those of an answer that a worker has received.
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
		limit, _ := strconv.Atoi(refusal.GetMetadata()["limit"]) // 0 excuses nothing
		s.childRefusals = append(s.childRefusals, childRefusal{h.now(), assigned.number, limit})
	}
}

// wasRefused reports whether an attempt has found no room for a child.
func (a *attempt) wasRefused() bool {
	return slices.ContainsFunc(a.story.childRefusals, func(r childRefusal) bool { return r.attempt == a.number })
}

// lackOfRoom names the limit that was full and has refused a child of a run within a span; empty if there is none.
func (f *findings) lackOfRoom(s *story, within span) string {
	for _, r := range s.childRefusals {
		lately := span{r.at - startsWithin, r.at}
		switch {
		case !within.has(r.at):
		case r.limit == f.plan.Quota && slices.ContainsFunc(f.quotaMayBeFull(s.owner), lately.overlaps):
			return "quota"
		case r.limit == f.plan.MaxMemory && slices.ContainsFunc(f.memoryMayBeFull(), lately.overlaps):
			return "memory"
		}
	}
	return ""
}

// beforeRefusal returns the time in which a balancer may look for room for a child, and has not refused it yet.
func (f *findings) beforeRefusal(s *story, asked moment) spans {
	const patience = 3100 * time.Millisecond
	full := slices.Concat(f.quotaMayBeFull(s.owner), f.memoryMayBeFull())
	return full.within(spans{{asked, asked + patience}})
}

// quotaMayBeFull returns when an owner may have had as many unfinished tasks as its quota allows.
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

// memoryMayBeFull returns when the unfinished tasks of the cluster were enough to fill the memory of one balancer.
func (f *findings) memoryMayBeFull() spans {
	const connectionBytes = 64 << 10 // these alone can fill the smallest memory
	const mostTaskBytes = 12 << 10   // on average, with steps, dependencies and readers
	open := f.history.whenStored(func(_ *storedTask, v *version) bool { return v.unfinished() })
	return open.atLeast(max(1, (f.plan.MaxMemory-connectionBytes)/mostTaskBytes))
}

// whenStored returns when each task may have had a version that is accepted. The spans of one task don't overlap.
func (h *history) whenStored(accept func(*storedTask, *version) bool) (all spans) {
	for _, t := range h.storedInOrder {
		all = append(all, t.mayBe(func(v *version) bool { return accept(t, v) }).merged()...)
	}
	return all
}

// noteShortages records the stalls for memory that a balancer reports. They are sampled each second.
func (h *history) noteShortages(stalls []stall.Stall) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, s := range stalls {
		if s.Kind == stall.Memory {
			now := h.now()
			h.shortages[s.Function] = append(h.shortages[s.Function], span{now - s.For, now + time.Second}).merged()
		}
	}
}

// dropUnprovedShortages keeps the times in which the memory may have been full. A journal must also have lost its
// balancer before, and a function needs a running task with steps.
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

// withoutShortages returns the part of a wait in which neither a journal nor the function lacked memory. It counts
// the waits that are short enough only for that reason.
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

// shortagesOf returns when a journal or a function waited for memory.
func (h *history) shortagesOf(function string) spans {
	return slices.Concat(h.shortages[""], h.shortages[function])
}
