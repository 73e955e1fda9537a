package balance

import (
	"fmt"
	"slices"
	"time"

	"reparto/internal/core/balance/ledger"
	"reparto/internal/core/task"
)

// Memory never refuses the save of a step, since that would run again. Instead, runs that wait give their memory up
// (Dormancy), and further attempts wait for those that hold much (blockedFunctions).

// A task that Dormancy.Alert brings into memory is expected to have so many names, and to take so many bytes.
const (
	alertedNames = 16
	alertedBytes = durableBytes + runBytes + ledger.BaseBytes + alertedNames*ledger.NameBytes
)

// runState is what a task of a run has in memory beside its record and its ledger.
type runState struct {
	checking      bool          // see Dormancy
	alerted       bool          // see Check.MayBeInCycle
	storedDormant bool          // the store has it as dormant, or may get it so
	written       time.Time     // when its last change was stored
	nextCheck     time.Time     // no check begins before then
	checkPause    time.Duration // from its last check to nextCheck; 0 if that has not failed

	charge     runCharge // as counted in runCounts
	spareIndex int       // its place in runCounts.spare, if charge.spare is not 0
}

// runState returns that of a durable task, and creates it if necessary.
func (e *entry) runState() *runState {
	if e.d.run == nil {
		e.d.run = &runState{storedDormant: e.task.Dormant()}
	}
	return e.d.run
}

// runCharge has parts of the charge of a task, in bytes.
type runCharge struct {
	spare   int32 // what Dormancy could free
	attempt int32 // the names of a running task, also if they are yet to be read
	child   int32 // all of a pinned child

	childKind childKind
}

// runCounts sums up the runCharge of each task.
type runCounts struct {
	spare      []*entry // in any order
	spareBytes int
	children   childShares
	mayCool    bool // see Dormancy.Enabled
}

func (e *entry) runCost(all charge, mayCool bool) (c runCharge) {
	switch {
	case all.task == 0 || e.state.Terminal():
		return c
	case e.state == task.Running:
		c.attempt = int32(max(e.ledger().Memory(), e.task.Run().Names*ledger.NameBytes))
	case watchesRelatives(&e.task):
		c.spare = int32(all.total())
	default:
		c.spare = int32(e.ledger().Memory())
	}
	if e.task.Parent() == nil {
		return c
	}
	c.childKind = kindOfChild(&e.task, e.fn, mayCool)
	if c.attempt > 0 && sharesWithDescendants(&e.task, c.childKind) {
		return c // it must not keep out its own children; blockedFunctions limits such attempts
	}
	if c.childKind != followingChild || watchesRelatives(&e.task) {
		c.child = int32(all.pinnedBytes())
	}
	return c
}

// recharge counts a task of a run with its new charge.
func (n *runCounts) recharge(e *entry, all charge) {
	r, c := e.runState(), e.runCost(all, n.mayCool)
	switch {
	case r.charge.spare == 0 && c.spare > 0:
		r.spareIndex = len(n.spare)
		n.spare = append(n.spare, e)
	case r.charge.spare > 0 && c.spare == 0:
		n.removeSpare(r.spareIndex)
	}
	n.spareBytes += int(c.spare - r.charge.spare)
	n.children.add(&e.task, r.charge, -1)
	n.children.add(&e.task, c, 1)
	e.fn.attemptBytes += int(c.attempt - r.charge.attempt)
	r.charge = c
}

func (n *runCounts) removeSpare(index int) {
	last := len(n.spare) - 1
	n.spare[index] = n.spare[last]
	n.spare[index].d.run.spareIndex = index
	n.spare = slices.Delete(n.spare, last, last+1)
	if last == 0 && cap(n.spare) > maxPooledEntries {
		n.spare = nil
	}
}

// blockedFunctions are those that start no durable task, because memory is full and the names of their running
// attempts take a sixteenth of it. So a function without attempts can always start one.
type blockedFunctions struct {
	core *State
	all  []*function // those with function.blocked
}

func (h *blockedFunctions) mustBlock(f *function) bool {
	most := h.core.opt.MaxMemory
	return most > 0 && f.attemptBytes > most/16 && h.core.memoryUsed() >= most
}

// review is for a function whose attempts may have grown.
func (h *blockedFunctions) review(now time.Time, f *function) {
	if !f.blocked && h.mustBlock(f) {
		f.blocked, f.blockedSince = true, now
		h.all = append(h.all, f)
	}
}

// release lets the functions go on that need not be blocked any more.
func (h *blockedFunctions) release(now time.Time) {
	for i, f := range slices.Backward(h.all) {
		if !h.mustBlock(f) {
			f.blocked = false
			h.all = slices.Delete(h.all, i, i+1)
			h.core.assignWaiting(now, f)
		}
	}
}

// BlockedForMemory yields the blockedFunctions that have queued tasks, and since when each is blocked.
func (s *State) BlockedForMemory(yield func(function string, since time.Time) bool) {
	for _, f := range s.blocked.all {
		if f.queue.len > 0 && !yield(f.name, f.blockedSince) {
			return
		}
	}
}

// checkRunMemory verifies the runCounts, and that a dormant task has no ledger.
func (ck *checker) checkRunMemory() error {
	has, attempts := &ck.core.tasks.runs, map[*function]int{}
	var want runCounts
	for _, e := range ck.core.tasks.entries {
		if !e.isUnsettled() || e.d.run == nil {
			continue
		}
		r := e.d.run
		if e.task.Dormant() && (e.ledger() != nil || !r.storedDormant || e.state.Terminal()) {
			return fmt.Errorf("task %s is dormant, and has a ledger, has ended or gets no marks", e.task.ID)
		}
		if r.charge.spare > 0 && has.spare[r.spareIndex] == e {
			want.spare = append(want.spare, e)
		}
		want.spareBytes += int(r.charge.spare)
		want.children.add(&e.task, r.charge, 1)
		attempts[e.fn] += int(r.charge.attempt)
	}
	if len(has.spare) != len(want.spare) || has.spareBytes != want.spareBytes || has.children != want.children {
		return fmt.Errorf("%d waiting runs with %d bytes and children with %v are counted; the tables hold %d, %d and %v",
			len(has.spare), has.spareBytes, has.children, len(want.spare), want.spareBytes, want.children)
	}
	for _, f := range ck.core.functions {
		if f.attemptBytes != attempts[f] {
			return fmt.Errorf("function %s counts %d bytes of attempts; they have %d", f.name, f.attemptBytes, attempts[f])
		}
	}
	return nil
}
