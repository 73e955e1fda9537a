package balance

import (
	"fmt"
	"slices"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// A task with open dependencies (task.After) has task.WaitDependencies. State does not know
// the dependencies: the caller finds their outcomes, and reports each with Resolve. It begins with
// that once a new task is on disk, or at the effect Await, and stops at EndAwait.

// waitTable holds the state of tasks with dependencies that is not in their records.
type waitTable struct {
	byEntry map[*entry]*wait // tasks that wait, or have notes to write
	tasks   int              // how many wait
	open    int              // their open dependencies
}

func (t *waitTable) count(e *entry, sign int) {
	t.tasks += sign
	e.fn.dependents += sign
}

type wait struct {
	resolved map[int]struct{} // the indices that Resolve has had
	notes    []task.Note      // changed, and not known to be on disk
	saving   int              // how many of them the last call of Changes returned
}

// dependenciesPerTask times Options.MaxDurableTasks dependencies may be open. They then take about
// as much memory as these tasks.
const dependenciesPerTask = 5

// waitsForTasks reports whether e has no outcome and has open dependencies.
func (e *entry) waitsForTasks() bool { return e.task.Open() > 0 && !e.state.Terminal() }

// admitWait returns an error if a new task has more dependencies than there is room for.
func (s *State) admitWait(t *task.Task) error {
	if most := max(dependenciesPerTask*s.opt.MaxDurableTasks, task.MaxDependencies); t.Open() > 0 && s.waits.open+t.Open() > most {
		return s.queueFull("open dependencies of waiting tasks", "", most)
	}
	return nil
}

// awaitDependencies is for a new or restored task that has open dependencies.
func (s *State) awaitDependencies(e *entry) {
	w, a := &wait{}, *e.task.After()
	s.countDependent(e, w)
	if e.d.stored == task.None {
		w.notes = task.OpenNotes(a.IDs)
		a.IDs = slices.Clone(a.IDs[:min(len(a.IDs), task.ListedDependencies)])
	} else {
		s.effects = append(s.effects, Effect{Kind: Await, Ref: e.ref, TaskID: e.task.ID})
	}
	a.Cause = nil // of the outcome before a retry
	e.task.SetAfter(a)
}

// countDependent counts a task that begins to wait for its open dependencies.
func (s *State) countDependent(e *entry, w *wait) {
	if s.waits.byEntry == nil {
		s.waits.byEntry = map[*entry]*wait{}
	}
	s.waits.byEntry[e] = w
	s.waits.open += e.task.Open()
	s.waits.count(e, 1)
}

// Waiting returns the owner and the dependencies of a task that waits for some, and otherwise nil.
func (s *State) Waiting(ref Ref) (owner string, _ *task.After) {
	if e := s.tasks.get(ref); e != nil && e.waitsForTasks() {
		return e.task.Owner, e.task.After()
	}
	return "", nil
}

// KeptSuccess returns a durable task with its result, if that is on disk and still kept in memory
// for a client that repeats the task. Otherwise it returns nil.
func (s *State) KeptSuccess(now time.Time, id string) *task.Record {
	if e := s.tasks.byID[id]; e != nil && e.state == task.Succeeded && e.keptUntil().After(now) {
		return s.Record(e.ref)
	}
	return nil
}

// Resolve gives a waiting task the outcome of the open dependency with this index. The outcome
// must be on disk. Resolve does nothing if the task does not wait any more, or has had that index.
func (s *State) Resolve(now time.Time, ref Ref, index int, end *task.Ending) {
	e := s.tasks.get(ref)
	if e == nil || !e.waitsForTasks() {
		return
	}
	w, a := s.waits.byEntry[e], *e.task.After()
	if _, had := w.resolved[index]; had {
		return
	}
	switch size := int(e.size) - e.task.InputBytes(); {
	case end.Cause != nil && !a.Always:
		a.Cause = end.Cause
		e.task.SetAfter(a)
		s.finish(now, e, task.Outcome{State: task.Cancelled, Failure: dependencyFailed(end)}, string(reason.DependencyFailed))
		s.keepWithFailure(now, e, end)
		return
	case a.Pipe:
		a.Bytes = min(end.ResultBytes, maxSize)
	default:
		if e.task.Blob != nil { // it is not part of the message
			size = 0
		}
		if a.Bytes += end.Bytes; !a.OmitResults && size+a.Bytes > s.opt.MaxInputBytes {
			s.finish(now, e, task.Outcome{State: task.Failed, Failure: notesTooLarge(end, size+a.Bytes, s.opt.MaxInputBytes)}, string(reason.NotesTooLarge))
			return
		}
	}
	if quota, over := s.copyExceedsQuota(e, end); over {
		s.finish(now, e, task.Outcome{State: task.Failed, Failure: copyOverQuota(end, e.task.Owner, quota)}, string(reason.NotesTooLarge))
		return
	}
	if w.resolved == nil {
		w.resolved = map[int]struct{}{}
	}
	w.resolved[index] = struct{}{}
	w.notes = append(w.notes, task.Note{Name: task.DependencyNote(index), Body: end.Note})
	s.closeDependency(e, a)
	if e.task.Open() == 0 {
		w.resolved = nil
		s.waits.count(e, -1)
		s.endWait(now, e, task.WaitDependencies)
	}
}

// closeDependency gives e its new After, with one open dependency less.
func (s *State) closeDependency(e *entry, a task.After) {
	a.Open--
	s.setAfter(e, a)
	s.waits.open--
	s.changes.touch(e)
}

// setAfter replaces the After of a task that is in no queue, and updates its size and its owner's bytes.
func (s *State) setAfter(e *entry, a task.After) {
	old, payload := e.task.After(), int(e.size)-e.task.InputBytes()
	more := (a.Open-old.Open)*task.DependencyBytes + s.copiedBytes(&a) - s.copiedBytes(old)
	e.task.SetAfter(a)
	e.size = int32(min(payload+e.task.InputBytes(), maxSize))
	if e.bytes += more; e.ownerUsage != nil {
		e.ownerUsage.bytes += more
	}
}

// copiedBytes returns the size of the results that were copied for a task. a may be nil.
func (s *State) copiedBytes(a *task.After) int {
	if a == nil || a.OmitResults || a.Bytes > s.opt.MaxInputBytes { // such a result is in the blob store
		return 0
	}
	return a.Bytes
}

// copyExceedsQuota reports whether the owner of e has no room for the copy of an outcome. A small one
// takes the place of the open dependency.
func (s *State) copyExceedsQuota(e *entry, end *task.Ending) (quota int, exceeds bool) {
	if len(end.Note) <= task.DependencyBytes || end.Cause != nil {
		return 0, false
	}
	return s.exceedsQuota(e, end.Bytes-task.DependencyBytes)
}

// exceedsQuota reports whether the owner of e has no room for more bytes of notes.
func (s *State) exceedsQuota(e *entry, more int) (quota int, exceeds bool) {
	if e.ownerUsage == nil {
		return 0, false
	}
	l := s.owners.limitsOf(e.task.Owner)
	return l.Bytes, l.Bytes > 0 && !l.Soft && s.usageOf(e.task.Owner).bytes+more > l.Bytes
}

func copyOverQuota(end *task.Ending, owner string, quota int) *task.Failure {
	return &task.Failure{Reason: string(reason.NotesTooLarge), Message: fmt.Sprintf(
		"its copy of the result of %s has %d bytes, and the tasks of principal %s may have %d in all: %sset omit_results, or raise queued_bytes or --principal-bytes",
		end.TaskID, end.Bytes, owner, quota, adviseWaiting(end.Bytes, quota))}
}

// adviseWaiting returns the first remedy for a copy that exceeds a quota, unless it would do so alone.
func adviseWaiting(bytes, quota int) string {
	if bytes > quota {
		return ""
	}
	return "retry it when others have finished, "
}

func dependencyFailed(end *task.Ending) *task.Failure {
	c := end.Cause
	message := fmt.Sprintf("its dependency %s is %v: %s", c.TaskID, c.State, c.Reason)
	if c.TaskID != end.TaskID {
		message = fmt.Sprintf("its dependency %s did not run, because task %s is %v: %s", end.TaskID, c.TaskID, c.State, c.Reason)
	}
	if c.Message != "" {
		message += ": " + c.Message
	}
	return &task.Failure{Reason: string(reason.DependencyFailed), Message: message}
}

func notesTooLarge(end *task.Ending, size, limit int) *task.Failure {
	return &task.Failure{Reason: string(reason.NotesTooLarge), Message: fmt.Sprintf(
		"with the outcome of %s, its payload and inputs have %d bytes; at most %d are allowed: set omit_results, join in several steps, or raise --max-payload",
		end.TaskID, size, limit)}
}

// Withdraw removes a waiting task that is on disk as if it had never been submitted. It reports
// whether the task was waiting; the caller must then delete it from the store.
func (s *State) Withdraw(now time.Time, ref Ref) bool {
	e := s.tasks.get(ref)
	if e == nil || !e.waitsForTasks() {
		return false
	}
	s.revoke(now, e)
	return true
}

// abortWait ends the wait of a task that is about to end, if it has one.
func (s *State) abortWait(e *entry) {
	s.leaveRun(e)
	if e.waitsForTasks() {
		s.waits.open -= e.task.Open()
		s.waits.count(e, -1)
		s.effects = append(s.effects, Effect{Kind: EndAwait, Ref: e.ref, TaskID: e.task.ID})
	}
}

// take returns the notes that must be written with the record of e. They are returned again until
// saved is called.
func (t *waitTable) take(e *entry) []task.Note {
	w := t.of(e)
	if w == nil {
		return nil
	}
	w.saving = len(w.notes)
	return slices.Clip(w.notes)
}

// saved records that the notes of the last take are on disk.
func (t *waitTable) saved(e *entry) {
	w := t.of(e)
	if w == nil {
		return
	}
	w.notes, w.saving = append([]task.Note(nil), w.notes[w.saving:]...), 0
	if len(w.notes) == 0 && !e.waitsForTasks() {
		t.drop(e)
	}
}

// drop must be called before e leaves the tables with unsaved notes.
func (t *waitTable) drop(e *entry) {
	if t.of(e) == nil {
		return
	}
	if delete(t.byEntry, e); len(t.byEntry) == 0 {
		t.byEntry = nil // so that memory shrinks again
	}
}

func (t *waitTable) of(e *entry) *wait {
	if e.task.After() == nil {
		return nil
	}
	return t.byEntry[e]
}

// checkDependencies verifies that no task runs early, and that each open dependency is counted.
func (s *State) checkDependencies() error {
	open, known, dependents := 0, 0, map[*function]int{}
	for _, e := range s.tasks.entries {
		if e == nil {
			continue
		}
		w := s.waits.of(e)
		known += btoi(w != nil)
		switch {
		case w != nil && len(w.notes) > w.saving && !e.d.changed:
			return fmt.Errorf("task %s has notes that nothing will write", e.task.ID)
		case e.task.Open() > 0 && (e.state == task.Running || e.attempt > 0 && !e.task.After().Always):
			return fmt.Errorf("task %s was assigned with %d open dependencies", e.task.ID, e.task.Open())
		case !e.waitsForTasks():
		case w == nil:
			return fmt.Errorf("task %s has %d open dependencies, which are not known", e.task.ID, e.task.Open())
		default:
			open += e.task.Open()
			dependents[e.fn]++
		}
	}
	if open != s.waits.open || known != len(s.waits.byEntry) {
		return fmt.Errorf("%d open dependencies and %d waits are counted; the tables hold %d and %d", s.waits.open, len(s.waits.byEntry), open, known)
	}
	tasks := 0
	for _, f := range s.functions {
		if tasks += f.dependents; f.dependents != dependents[f] {
			return fmt.Errorf("function %s counts %d tasks with open dependencies; the tables hold %d", f.name, f.dependents, dependents[f])
		}
	}
	if tasks != s.waits.tasks {
		return fmt.Errorf("%d tasks with open dependencies are counted; the tables hold %d", s.waits.tasks, tasks)
	}
	return nil
}
