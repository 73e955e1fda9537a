package sim

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"reparto/client/admin"
	"reparto/internal/core/task"
)

var (
	readyStarts     = newCheck(workStarts, "a stored task that may run is assigned soon")
	assignedStarts  = newCheck(workStarts, "an assigned task begins soon")
	submittedStarts = newCheck(workStarts, "a submitted task begins soon")
)

// capacity is when tasks could have started in a world, as far as workers and limits are concerned.
type capacity struct {
	*findings
	faults spans
	// free has when each worker had a free slot for the tasks of each balancer.
	free map[route]spans
	// running has, by function and by line, the attempts that may have counted against a limit.
	running map[line]spans
	lines   map[line][]*storedTask
}

type route struct {
	worker   string
	balancer *life
}

// checkWorkStarts: when a task may run, a slot is free and no fault is active, the task starts soon.
func (f *findings) checkWorkStarts() {
	c := f.newCapacity()
	for _, t := range f.history.storedInOrder {
		for i, v := range t.versions {
			until := min(t.lasts(i), f.length)
			if v.state == task.Running {
				c.checkBegins(t, v, until)
			} else if ready := f.readySince(t, v, until); ready < until {
				c.checkAssigned(t, v, span{ready, until})
			}
		}
	}
	for _, s := range f.history.stories {
		if s.submitted && s.task.Function == plain && s.sent.to != never {
			c.checkSubmitted(s)
		}
		if !s.foreign && f.history.stored[s.id] != nil {
			c.checkWaitsEnd(s)
			c.checkPriority(s)
		}
	}
}

func (f *findings) newCapacity() *capacity {
	h := f.history
	c := &capacity{f, f.troubled(anyFault), map[route]spans{}, map[line]spans{}, map[line][]*storedTask{}}
	for _, s := range h.sessions {
		r := route{s.worker, s.balancer}
		c.free[r] = append(c.free[r], span{s.from, min(s.to, s.leaving, s.balancer.ended)})
	}
	for r, connected := range c.free {
		c.free[r] = connected.without(f.busy(r))
	}
	count := func(l line, during ...span) {
		whole := line{function: l.function}
		c.running[l] = append(c.running[l], during...)
		if l != whole {
			c.running[whole] = append(c.running[whole], during...)
		}
	}
	for _, t := range h.storedInOrder {
		c.lines[t.line] = append(c.lines[t.line], t)
		during := t.mayBe(func(v *version) bool { return v.state == task.Running })
		count(t.line, during.merged().without(handlersOf(h.byID[t.id]))...)
	}
	for _, s := range h.stories {
		count(s.line(), handlersOf(s)...)
	}
	return c
}

// handlersOf returns from when to when workers had the attempts of a task, which may be nil.
func handlersOf(s *story) (all spans) {
	if s == nil {
		return nil
	}
	for _, a := range s.attempts {
		all = append(all, span{a.delivery.at, a.to})
	}
	return all
}

// busy returns when all slots of a worker for one balancer had handlers. A slot is also taken while its
// assignment waits for an earlier write, for its own, and for the read of its payload.
func (f *findings) busy(r route) spans {
	plan := f.plan.Workers[processNumber(r.worker)]
	var handlers spans
	var attempts []*attempt
	for _, s := range f.history.stories {
		for _, a := range s.attempts {
			if a.worker == r.worker && (plan.Serves != everyBalancer || a.delivery.from.name == r.balancer.name) {
				handlers = append(handlers, span{a.from - 3*f.plan.StoreLatency, a.to})
				attempts = append(attempts, a)
			}
		}
	}
	if len(f.plan.Workers) > 1 {
		handlers = append(handlers, possibleHolds(attempts)...)
	}
	return handlers.atLeast(plan.Slots)
}

// possibleHolds returns when a worker's slots may have been held: for 10 s after each error that is at least the fifth
// attempt of its function in a row without a result.
func possibleHolds(attempts []*attempt) (holds spans) {
	slices.SortStableFunc(attempts, func(a, b *attempt) int { return cmp.Compare(a.to, b.to) })
	streaks := map[string]int{}
	for _, a := range attempts {
		function := a.story.task.Function
		streaks[function]++
		if a.result != "" {
			streaks[function] = 0
		}
		erred := a.to != never && a.number <= a.story.script.Retries
		if erred && streaks[function] >= 5 {
			holds = append(holds, span{a.to, a.to + 10*time.Second})
		}
	}
	return holds
}

// freeFor returns when a worker had a free slot for the tasks of a balancer, here or over the link.
func (c *capacity) freeFor(balancer string) (all spans) {
	for r, free := range c.free {
		if c.plan.Link || r.balancer.name == balancer {
			all = append(all, free...)
		}
	}
	return all
}

// withFreeSlot returns the part of a wait in which the holder of its task had a free slot. That is the
// balancer that has written the task until some tasks change hands, and any one afterwards.
func (c *capacity) withFreeSlot(wait spans, writer *life, written moment) spans {
	sure := span{written, never}
	for _, at := range c.history.takeovers {
		if at > written {
			sure.to = min(sure.to, at)
		}
	}
	for number := range c.plan.Balancers {
		name := balancerName(number)
		free := c.freeFor(name)
		if writer != nil && writer.name != name {
			free = append(free, sure)
		}
		wait = wait.within(free)
	}
	return wait
}

// readySince returns from when a version of a task has waited for nothing but its turn, or never. It
// does not trust the version for what the caller has asked.
func (f *findings) readySince(t *storedTask, v *version, until moment) moment {
	s := f.history.byID[t.id]
	if t.manual || !v.sure || !v.unfinished() {
		return never
	}
	ready := v.to
	switch {
	case v.state == task.Queued:
	case v.awaitsChildren:
		ready = max(ready, min(v.due, f.childrenEnded(s, until)))
	case v.awaitsDependencies && s != nil && len(s.after) > 0:
		for _, d := range s.after {
			ready = max(ready, f.history.stored[d.id].endedSince(until), s.sent.to+s.task.Delay)
		}
	case v.awaitsDependencies:
		return never
	case v.new && s != nil && t.line.function != debounced:
		ready += s.task.Delay
	default:
		ready = max(ready, v.due)
	}
	return min(ready+f.plan.tolerance(), never)
}

// childrenEnded returns since when all children of a task have had their outcomes, as seen at a moment.
func (f *findings) childrenEnded(s *story, at moment) (since moment) {
	if s == nil || s.foreign {
		return never
	}
	for _, children := range s.children {
		for _, c := range children {
			if !c.detached && c.task.Delay != abandonedDelay {
				since = max(since, f.history.stored[c.id].endedSince(at))
			}
		}
	}
	return since
}

// bulkCancelHolds is how long tasks wait for a bulk cancel that has selected them, and was interrupted.
const bulkCancelHolds = 2*time.Minute + startsWithin

// heldBack returns when an operator or a limit may have kept a version of a task from starting.
func (c *capacity) heldBack(t *storedTask, v *version) spans {
	l, limits := t.line, c.plan.Limits[t.line.function]
	held := slices.Clone(c.history.pauses[l.function])
	for _, a := range c.history.actions {
		interrupted := a.kind == cancelAll && (a.err != nil || !c.history.calm(a.span, ofBalancers))
		if interrupted && strings.HasPrefix(t.id, a.batch+".") {
			held = append(held, span{a.from, min(a.to, a.from+callLimit) + bulkCancelHolds})
		}
	}
	if _, has := c.plan.Limits[l.function]; !has || l.function == plain { // that has at most a policy and a max-wait
		return held
	}
	for _, at := range c.history.takeovers { // a handler that was cancelled keeps its place for a claim window
		held = append(held, span{at, at + c.plan.Lease + c.plan.ClaimWindow + longestDowntime})
	}
	function, key := c.running[line{function: l.function}], c.running[l]
	if most := c.plan.keyMaxRunning(l); most > 0 {
		held = append(held, key.atLeast(most)...)
	}
	if most := c.leastMaxRunning(l.function); most > 0 {
		held = append(held, function.atLeast(most)...)
	}
	held = append(held, afterStarts(function, limits.Rate)...)
	held = append(held, afterStarts(key, limits.KeyRate)...)
	for _, o := range c.lines[l] {
		ahead := func(w *version) bool { return w.unfinished() && (l.function != strict || w.seq < v.seq) }
		if o != t && l.function != limited {
			held = append(held, o.mayBe(ahead)...)
		}
	}
	return held
}

func (c *capacity) checkAssigned(t *storedTask, v *version, wait span) {
	open := spans{wait}.without(c.heldBack(t, v))
	open = c.withFreeSlot(open, v.by, v.from)
	if len(open) == 0 {
		return
	}
	open = c.withoutShortages(open.without(c.faults), t.line.function)
	unknown := c.plan.maybeSuspect(v) || c.history.mayBeOutdated(t, v, wait)
	idle := open.longest()
	if c.judges(readyStarts, len(open) == 0 || unknown) && c.isLate(t, idle, startsWithin) {
		c.reportWait(workStarts, t, idle, "it may run, and a slot is free")
	}
}

func (c *capacity) checkBegins(t *storedTask, v *version, until moment) {
	s, assigned := c.history.byID[t.id], v.lastAttempt()
	earlier := func(o *version) bool { return o.from < v.from && o.lastAttempt().Token == assigned.Token }
	if s == nil || !v.sure || slices.ContainsFunc(t.versions, earlier) {
		return
	}
	for _, a := range s.attempts {
		if a.number == assigned.Number && a.from > v.from {
			until = min(until, a.from)
		}
	}
	wait := span{v.to, until}
	worker := processOf(assigned.WorkerID)
	concerns := func(o *fault) bool { return o.target == "" || o.target == worker || o.target == v.by.name }
	open := spans{wait}.within(c.free[route{worker, v.by}])
	if len(open) == 0 {
		return
	}
	if idle := open.longest(); c.judges(assignedStarts, !c.undisturbed(wait, concerns)) && c.isTooLong(idle) {
		c.reportWait(workStarts, t, idle, "it is assigned to a worker with a free slot")
	}
}

func (c *capacity) checkSubmitted(s *story) {
	wait := s.sent
	if len(s.attempts) > 0 {
		wait.to = min(wait.to, s.attempts[0].delivery.at)
	} else if slices.ContainsFunc(c.plan.Workers, func(w workerPlan) bool { return w.Prefetch > 0 }) {
		wait.to = min(wait.to, c.history.firstDelivery(s.id))
	}
	open := c.withFreeSlot(spans{wait}.without(c.history.pauses[plain]).without(c.troubled((*fault).hitsWorker)), nil, 0)
	if len(open) == 0 {
		return
	}
	if idle := open.longest(); c.judges(submittedStarts, !c.undisturbed(wait, ofBalancers)) && c.isTooLong(idle) {
		c.report(workStarts, []*story{s}, "%s may run during %v beside a free slot, and is not assigned", s.id, idle)
	}
}

// afterStarts returns when a rate may have lacked a token, after each of some attempts began.
func afterStarts(attempts spans, rate admin.Rate) (all spans) {
	if rate.Count == 0 {
		return nil
	}
	for _, a := range attempts {
		all = append(all, span{a.from, a.from + rate.Per/time.Duration(rate.Count)})
	}
	return all
}

// leastMaxRunning returns the lowest limit that a function has had; 0 if it never had one.
func (f *findings) leastMaxRunning(function string) int {
	least := f.plan.Limits[function].MaxRunning
	for _, c := range f.history.limits {
		if function == limited && (least == 0 || c.maxRunning > 0 && c.maxRunning < least) {
			least = c.maxRunning
		}
	}
	return least
}
