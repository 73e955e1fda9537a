package balance

import (
	"errors"
	"fmt"

	"reparto/internal/core/balance/gate"
	"reparto/internal/core/task"
)

// checkOwnerQueues verifies the counts of each owner's tasks, and that an owner has a
// turn exactly while one of its keys has.
func (f *function) checkOwnerQueues() error {
	q := &f.queue
	turns := 0
	for h := q.first; h != nil; h = h.next {
		turns++
		linked := h.next == nil && q.last == h || h.next != nil && h.next.prev == h && h.next.tag >= h.tag
		if !linked || !h.ready() || q.byOwner[h.name] != h {
			return fmt.Errorf("owner %q does not belong where its turn is", h.name)
		}
	}
	var all backlog
	ready, named, surplus, waiting := 0, 0, 0, 0
	for _, h := range q.byOwner {
		var own backlog
		weights := 0
		for k := range h.keys {
			if err := f.checkKey(k, &own, &all); err != nil {
				return fmt.Errorf("key %q of owner %q: %w", k.name, h.name, err)
			}
			weights += btoi(k.classes != 0) * int(k.weight)
			waiting += btoi(k.len > 0)
			surplus += btoi(k.surplus)
		}
		if own != h.backlog || weights != h.turns.weights {
			return fmt.Errorf("owner %q counts %+v waiting and the weight %d; its queues hold %+v and %d",
				h.name, h.backlog, h.turns.weights, own, weights)
		}
		if err := h.turns.check(); err != nil {
			return err
		}
		ready += btoi(h.ready())
		named += len(h.byKey)
	}
	if all != q.backlog || turns != ready || turns != q.owners {
		return fmt.Errorf(
			"counts %+v waiting, its queues hold %+v; %d owners are ready, %d have a turn, %d are counted",
			q.backlog, all, ready, turns, q.owners)
	}
	if named != q.named || surplus != q.surplus || waiting != len(q.activeKeys) {
		return fmt.Errorf("counts %d keys, %d surplus ones and %d queues with tasks; there are %d, %d and %d",
			q.named, q.surplus, len(q.activeKeys), named, surplus, waiting)
	}
	return nil
}

// checkKey verifies the queues of a key, and that it has a turn exactly while it has tasks
// and is not at a limit. It adds the tasks to both sums.
func (f *function) checkKey(k *keyQueue, ofOwner, all *backlog) error {
	var own backlog
	for i := range classes * priorities {
		q := k.at(i)
		if q == nil {
			continue
		}
		if err := q.check(func(e *entry) bool {
			return (e.state == task.Queued || e.standsForShelf()) && e.fn == f && e.queueIndex() == i && e.key == k &&
				!e.isTagged() && e.task.Owner == k.owner.name && (e.task.Key == k.name || k.name == overflowKey)
		}); err != nil {
			return err
		}
		for e := q.head; e != nil; e = e.next {
			for _, sum := range [...]*backlog{&own, ofOwner, all} {
				sum.add(e, 1)
				sum.addCold(e)
			}
		}
		if !k.landmarks().match(i, q) {
			return fmt.Errorf("queue %d has wrong landmarks", i)
		}
		if (q.head != nil) != (k.occupied>>i&1 == 1) {
			return fmt.Errorf("queue %d is marked wrongly as occupied", i)
		}
	}
	for _, l := range k.lanes() {
		if err := l.check(f); err != nil {
			return err
		}
		for e := range l.tasks {
			for _, sum := range [...]*backlog{&own, ofOwner, all} {
				sum.add(e, 1)
			}
		}
	}
	switch q := &f.queue; {
	case own != k.backlog:
		return fmt.Errorf("counts %+v waiting; its queues hold %+v", k.backlog, own)
	case (k.rule == nil) != (q.limits == nil):
		return errors.New("has a rule without limits, or limits without a rule")
	case k.len > 0 && (int(k.activeIndex) >= len(q.activeKeys) || q.activeKeys[k.activeIndex] != k):
		return errors.New("has tasks and is not listed as waiting")
	case k.classes != classesOf(k.occupied)*classSet(btoi(!q.keyClosed(k))):
		return fmt.Errorf("has turns in the classes %b, with tasks in %b; at its limit: %v",
			k.classes, classesOf(k.occupied), q.keyClosed(k))
	case k.name != "" && k.idle():
		return errors.New("is idle and was not dropped")
	}
	for c := range classes {
		keys := k.owner.turns.heaps[c].keys
		if k.classes>>c&1 == 1 && (int(k.places[c]) >= len(keys) || keys[k.places[c]] != k) {
			return fmt.Errorf("is not at its place in heap %d", c)
		}
	}
	return nil
}

func (t *keyTurns) check() error {
	for i, ret := range t.returns.heap {
		if t.returns.byKey[ret.key] != ret || int(ret.index) != i || ret.key.classes == 0 {
			return fmt.Errorf("key %q does not belong at place %d of the returns", ret.key.name, i)
		}
	}
	for c := range t.heaps {
		keys := t.heaps[c].keys
		for i, k := range keys {
			if k.classes>>c&1 == 0 || k.before(keys[(i-1)/2]) {
				return fmt.Errorf("key %q does not belong at place %d of heap %d", k.name, i, c)
			}
		}
	}
	return nil
}

// checkGates verifies that the running counts equal the assignments and the awaited
// attempts, and that a timer will open each throttled gate.
func (ck *checker) checkGates() error {
	running, err := ck.countRunning()
	if err != nil {
		return err
	}
	var gates []*gate.Gate
	for _, f := range ck.core.functions {
		sum := 0
		for k := range f.queue.keys {
			if k.Running() != running[k] {
				return fmt.Errorf("key %q of function %s counts %d attempts, and has %d",
					k.name, f.name, k.Running(), running[k])
			}
			sum += k.Running()
			gates = append(gates, &k.Gate)
		}
		if g := &f.queue.gate; g.Running() != sum {
			return fmt.Errorf("function %s counts %d attempts, and has %d", f.name, g.Running(), sum)
		}
		gates = append(gates, &f.queue.gate)
	}
	if len(ck.core.pending.reopened) > 0 {
		return fmt.Errorf("%d functions were reopened and not assigned", len(ck.core.pending.reopened))
	}
	return ck.core.gateTimers.Check(gates)
}

// countRunning counts the attempts of each key from the sessions and the tasks.
func (ck *checker) countRunning() (map[*keyQueue]int, error) {
	running := map[*keyQueue]int{}
	countsFor := func(e *entry, k *keyQueue) bool {
		return (k == nil) == e.foreign() && (k == nil || k == e.fn.queue.findKey(e.task.Owner, e.task.Key))
	}
	for _, ses := range ck.core.sessions.byWorker {
		for _, list := range [...][]*assignment{ses.assignments, ses.pendingResults} {
			for _, a := range list {
				running[a.key]++
				if a.entry != nil && !countsFor(a.entry, a.key) {
					return nil, fmt.Errorf("attempt %d of task %s does not count for its key",
						a.attempt, a.entry.task.ID)
				}
			}
		}
	}
	for _, e := range ck.core.tasks.entries {
		if e != nil && e.awaitedAttempt > 0 {
			running[e.key]++
			if !countsFor(e, e.key) {
				return nil, fmt.Errorf("the awaited attempt of task %s does not count for its key", e.task.ID)
			}
		}
	}
	for _, ofWorker := range ck.core.Orphans.byWorker {
		for _, o := range ofWorker {
			if o.assignment != nil && o.assignment.token != o.Token || o.asked != nil && o.asked.index < 0 {
				return nil, fmt.Errorf("an orphan of task %s waits for an answer that can't come", o.TaskID)
			}
			running[o.key]++
		}
	}
	return running, nil
}

// checkLines verifies that each durable task of a function with lines is in that of its key, and that
// only the first of a line is queued or has begun there.
func (ck *checker) checkLines(f *function) error {
	members := 0
	for k := range f.queue.keys {
		if k.line == nil {
			continue
		}
		members += len(k.line.members)
		if len(k.line.members) == 0 || !f.lined() {
			return fmt.Errorf("key %q has a line of %d tasks; the function has lines: %v",
				k.name, len(k.line.members), f.lined())
		}
		for i, m := range k.line.members {
			if err := ck.checkMember(k, i, m); err != nil {
				return fmt.Errorf("task %s (%v) in the line of key %q: %w", m.entry.task.ID, m.entry.state, k.name, err)
			}
		}
	}
	if f.lined() && members != len(f.lines.members) {
		return fmt.Errorf("the lines hold %d tasks, and %d are known", members, len(f.lines.members))
	}
	for _, e := range ck.core.tasks.entries {
		if e == nil || e.fn != f || e.d == nil || e.state.Terminal() {
			continue
		}
		if f.lined() && !f.lines.partial && e.member() == nil {
			return fmt.Errorf("task %s is in no line", e.task.ID)
		}
	}
	return nil
}

func (ck *checker) checkMember(k *keyQueue, i int, m *member) error {
	switch e := m.entry; {
	case ck.core.tasks.get(e.ref) != e || !e.isUnsettled():
		return errors.New("its outcome is on disk")
	case m.index != i || m.line != k.line || e.member() != m || e.task.Key != k.name || e.task.Owner != k.owner.name:
		return errors.New("it is not at its place")
	case compareMembers(m, k.line.members[(i-1)/2]) < 0:
		return errors.New("it is before its parent")
	case e.state == task.Queued && m.behindCold():
		return errors.New("an earlier task may be cold")
	case i > 0 && (e.state == task.Queued || e.state == task.Running && !m.early):
		return errors.New("it is not the first")
	}
	return nil
}
