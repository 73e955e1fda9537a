package balance

import (
	"time"

	"reparto/internal/core/task"
)

// Dormancy lets parents, children and clean-ups leave memory. Such a task is in one of three phases:
//
//	watching   the caller reports the ends of its relatives, so it is pinned
//	checking   it still watches, and the caller reads whether its relatives are unfinished
//	dormant    it has no subscription and no ledger, and may be cold
//
// A task that ends stores a task.End with its outcome, unless its relatives are known to watch. The caller answers
// that mark with Alert, after which they watch again and find the outcome as after a restart. No end is missed: one
// that was stored before the check is seen by its read, and a later one has a mark.
//
//	for _, c := range s.Dormancy.Choose(now) {   // while Wanted
//		// wait for a write, and read its relatives from the store
//		s.Dormancy.Checked(now, c.Ref, allUnfinished)
//	}
type Dormancy struct {
	core *State

	next int // the index in runCounts.spare at which Choose goes on
}

const (
	// restAfter is how long a task must have been unchanged before it becomes dormant, unless memory is nearly full.
	restAfter = time.Second
	// restPerName prolongs that by several times what it costs to read a name again.
	restPerName = 100 * time.Microsecond
	// The pause after a check that has failed doubles from the first to the longest.
	firstCheckPause, longestCheckPause = 50 * time.Millisecond, time.Minute
	// One call of Choose looks at so many tasks, and ends with the one that exceeds so many relatives.
	maxLooks, maxRelatives = 16384, 4096
	// maxAlerts bounds AlertRoom.
	maxAlerts = 1000
)

// Enabled reports whether tasks can become dormant.
func (dm *Dormancy) Enabled() bool { return dm.core.tasks.runs.mayCool }

// urgency is how much the memory of waiting runs is needed.
type urgency uint8

const (
	notNeeded urgency = iota
	neededSoon
	neededNow
)

// urgencyOf judges one limit, of which waiting runs could free the spare part.
func urgencyOf(used, spare, limit int) urgency {
	switch {
	case limit == 0 || spare == 0:
		return notNeeded
	case used >= limit-limit/16 || used >= threeQuarters(limit) && spare > limit/8:
		return neededNow
	case used >= half(limit) && spare > limit/16:
		return neededSoon
	}
	return notNeeded
}

func (dm *Dormancy) urgency() urgency {
	s, runs := dm.core, &dm.core.tasks.runs
	if len(runs.spare) == 0 {
		return notNeeded
	}
	return max(
		urgencyOf(s.memoryUsed(), runs.spareBytes, s.opt.MaxMemory),
		urgencyOf(s.Warm(), len(runs.spare), s.opt.MaxWarmTasks),
	)
}

// Wanted reports whether the caller should call Choose.
func (dm *Dormancy) Wanted() bool { return dm.urgency() != notNeeded }

// Urgent reports whether memory is nearly full, and tasks that become dormant can change that.
func (dm *Dormancy) Urgent() bool { return dm.Enabled() && dm.urgency() == neededNow }

// Check asks whether the relatives of a task are unfinished.
type Check struct {
	Ref       Ref
	ID, Owner string
	// Parent is nil unless the task needs its end. It must then have task.Run.MarksEnd.
	Parent *task.Parent
	// Children are the IDs of those without an outcome.
	Children []string
	// MayBeInCycle says that the task was alerted, and no child has ended since. It must stay watching if it waits
	// for itself.
	MayBeInCycle bool
}

// Choose begins the check of some tasks that watch. The waiting runs that don't, drop their ledgers at once.
func (dm *Dormancy) Choose(now time.Time) (checks []Check) {
	runs, need, relatives := &dm.core.tasks.runs, dm.urgency(), 0
	if need == notNeeded {
		return nil
	}
	for looks := min(len(runs.spare), maxLooks); looks > 0 && relatives < maxRelatives; looks-- {
		dm.next = (dm.next + 1) % len(runs.spare)
		switch e := runs.spare[dm.next]; {
		case !e.atRest() || !e.hasRested(now, need):
		case !watchesRelatives(&e.task) || !dm.Enabled():
			dm.core.dropLedger(e)
		case e.d.run.checking || e.task.Run().Retried || e.task.Run().Open > 0 && e.ledger() == nil:
		default:
			c := dm.beginCheck(e)
			checks = append(checks, c)
			relatives += 1 + len(c.Children)
		}
	}
	return checks
}

func (e *entry) hasRested(now time.Time, need urgency) bool {
	rest := time.Duration(e.task.Run().Names) * restPerName
	if need == neededSoon {
		rest += restAfter
	}
	return now.Sub(e.d.run.written) >= rest && !now.Before(e.d.run.nextCheck)
}

func (dm *Dormancy) beginCheck(e *entry) Check {
	e.d.run.checking = true
	c := Check{Ref: e.ref, ID: e.task.ID, Owner: e.task.Owner, MayBeInCycle: e.d.run.alerted}
	if e.task.NeedsParentsEnd() {
		c.Parent = e.task.Parent()
		if parent := dm.core.tasks.byID[c.Parent.ID]; parent.isUnsettled() && !parent.state.Terminal() {
			dm.markEndOf(parent)
		}
	}
	if l := e.ledger(); l != nil {
		for _, i := range l.OpenChildren() {
			c.Children = append(c.Children, l.At(i).ChildID)
		}
	}
	return c
}

// markEndOf sets task.Run.MarksEnd, if the unfinished task e can have children.
func (dm *Dormancy) markEndOf(e *entry) {
	if run := e.task.Run(); e.task.HasSaves && !run.MarksEnd {
		run.MarksEnd = true
		dm.core.setRun(e, run)
	}
}

// Checked ends a check. A task that has passed it becomes dormant, unless it has gone on meanwhile.
func (dm *Dormancy) Checked(now time.Time, ref Ref, passed bool) {
	s, e := dm.core, dm.core.tasks.get(ref)
	if e == nil || e.state.Terminal() || !e.d.run.checking {
		return
	}
	r := e.d.run
	r.checking = false
	if !passed {
		r.checkPause = min(max(2*r.checkPause, firstCheckPause), longestCheckPause)
		r.nextCheck = now.Add(r.checkPause)
		s.dropLedger(e)
		return
	}
	if !e.atRest() || !watchesRelatives(&e.task) || !dm.Enabled() {
		return
	}
	r.checkPause, r.storedDormant = 0, true
	r.alerted = false
	run := e.task.Run()
	run.Dormant = true
	run.MarksEnd = run.MarksEnd || run.Open > 0 // its children will ask for that
	s.setRun(e, run)
	s.dropLedger(e)
	s.leaveRun(e)
	if e.task.IsCleanUp() {
		s.runEffect(EndAwait, e)
	}
	e.d.offered = true
}

// watch makes a task of a run watch, whatever its phase is. Call it before the task gets a ledger or a child.
func (dm *Dormancy) watch(e *entry) {
	e.runState().checking = false
	if !e.task.Dormant() {
		return
	}
	e.endDormancy()
	dm.core.Writes.touch(e)
	dm.core.joinRun(e)
	if e.task.IsCleanUp() {
		dm.core.runEffect(Await, e)
	}
}

func (e *entry) endDormancy() {
	if e.task.Dormant() {
		run := e.task.Run()
		run.Dormant = false
		e.task.SetRun(run)
	}
}

// AlertRoom returns how many tasks the caller may read and alert for one write, and how many names these may have.
func (dm *Dormancy) AlertRoom() (tasks, names int) {
	o := &dm.core.opt
	tasks = min(maxAlerts, o.headroom()/2)
	if o.MaxMemory > 0 {
		tasks = min(tasks, o.MaxMemory/32/alertedBytes)
	}
	tasks = max(tasks, 1)
	return tasks, tasks * alertedNames
}

// Alert makes a task in memory watch, and sets its task.Run.MarksEnd. That counts once its next write has succeeded.
// It returns false if another balancer may have the task, or be about to get it.
func (dm *Dormancy) Alert(ref Ref) bool {
	e := dm.core.tasks.get(ref)
	if !e.confirmed() || e.fn.loading {
		return false
	}
	if e.inRun() && !e.state.Terminal() {
		state := e.runState()
		state.alerted = state.alerted || e.task.Dormant()
		dm.markEndOf(e)
		dm.watch(e)
	}
	return true
}

// NeededMarks returns for which relatives a change of the present write needs a task.End.
func (dm *Dormancy) NeededMarks(c *task.Change) (parent, children bool) {
	if c.Record.Durable == nil || c.Record.Durable.Run == nil {
		return false, false
	}
	run, ends := c.Record.Durable.Run, c.Record.State.Terminal()
	parent = ends && run.Parent.ID != "" && !run.Parent.CleanUp && !dm.surelyWatches(run.Parent.ID)
	return parent, run.MarksEnd && (ends || c.BeginsLife())
}

// surelyWatches reports whether a parent would learn of its child's end without a mark, also after a crash.
func (dm *Dormancy) surelyWatches(id string) bool {
	e := dm.core.tasks.byID[id]
	if !e.isUnsettled() || !e.confirmed() || e.fn.loading {
		return false
	}
	return e.d.run == nil || !e.d.run.checking && !e.d.run.storedDormant
}

// written is for an unfinished task of a run, after the store has taken its record r.
func (dm *Dormancy) written(now time.Time, e *entry, r *task.Record) {
	state := e.runState()
	state.written = now
	state.storedDormant = r.Dormant() || e.task.Dormant()
	if dm.core.memoryShort() {
		dm.core.dropLedger(e)
	}
}

// CycleStarts returns pinned tasks of which each cycle through a child has one: the first tasks of lines, and the
// children with dependencies, if these wait for other tasks. It costs a step for each line and each dependent.
func (dm *Dormancy) CycleStarts() (ids []string) {
	if !dm.core.Pager.enabled {
		return nil
	}
	for _, f := range dm.core.functions {
		if !f.lined() {
			continue
		}
		for k := range f.queue.keys {
			if k.behindFirst() == 0 {
				continue
			}
			first := k.line.members[0].entry
			if first.waitsFor.Has(task.WaitDependencies | task.WaitChildren) {
				ids = append(ids, first.task.ID)
			}
		}
	}
	for e := range dm.core.Dependencies.byEntry {
		isChild := e.task.Parent() != nil && !e.task.IsCleanUp()
		if isChild && e.waitsForTasks() {
			ids = append(ids, e.task.ID)
		}
	}
	return ids
}
