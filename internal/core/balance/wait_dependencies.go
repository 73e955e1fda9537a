package balance

import (
	"fmt"
	"slices"
	"time"

	"reparto/gen/reason"
	"reparto/internal/core/task"
)

// Dependencies follows the tasks with task.WaitDependencies. It does not know the tasks that these wait for: the
// caller finds their outcomes, and reports each with Resolve. It begins with that once a new task is on disk, or at
// the effect Await, and stops at EndAwait.
type Dependencies struct {
	core *State

	byEntry map[*entry]*dependent // the tasks that wait, or have notes to write
	tasks   int                   // how many wait
	open    int                   // the sum of their open dependencies
}

func (ds *Dependencies) count(e *entry, sign int) {
	ds.tasks += sign
	e.fn.dependents += sign
}

// dependent is what the record of such a task lacks.
type dependent struct {
	resolved map[int]struct{} // the indices that Resolve has had
	notes    []task.Note      // changed, and not known to be on disk
	saving   int              // how many of them the last call of Changes returned
}

// dependenciesPerTask times Options.MaxDurableTasks dependencies may be open. They then take about
// as much memory as these tasks.
const dependenciesPerTask = 5

// waitsForTasks reports whether e has no outcome and has open dependencies.
func (e *entry) waitsForTasks() bool { return e.task.Open() > 0 && !e.state.Terminal() }

// begin is for a new or restored task that has open dependencies.
func (ds *Dependencies) begin(e *entry) {
	w, a := &dependent{}, *e.task.After()
	ds.add(e, w)
	if e.d.stored == task.None {
		w.notes = task.OpenNotes(a.IDs)
		a.IDs = slices.Clone(a.IDs[:min(len(a.IDs), task.ListedDependencies)])
	} else if !e.task.IsCleanUp() || !e.task.Dormant() {
		ds.core.effects = append(ds.core.effects, Effect{Kind: Await, Ref: e.ref, TaskID: e.task.ID})
	}
	a.Cause = nil // of the outcome before a retry
	e.task.SetAfter(a)
}

// add counts a task that begins to wait for its open dependencies.
func (ds *Dependencies) add(e *entry, w *dependent) {
	if ds.byEntry == nil {
		ds.byEntry = map[*entry]*dependent{}
	}
	ds.byEntry[e] = w
	ds.open += e.task.Open()
	ds.count(e, 1)
}

// Waiting returns the owner and the dependencies of a task that waits for some, and otherwise nil.
func (ds *Dependencies) Waiting(ref Ref) (owner string, _ *task.After) {
	if e := ds.core.tasks.get(ref); e != nil && e.waitsForTasks() {
		return e.task.Owner, e.task.After()
	}
	return "", nil
}

// Resolve gives a waiting task the outcome of the open dependency with this index. The outcome
// must be on disk. Resolve does nothing if the task does not wait any more, or has had that index.
func (ds *Dependencies) Resolve(now time.Time, ref Ref, index int, end *task.Ending) {
	e := ds.core.tasks.get(ref)
	if e == nil || !e.waitsForTasks() {
		return
	}
	w, a := ds.byEntry[e], *e.task.After()
	if _, had := w.resolved[index]; had {
		return
	}
	if ds.core.releaseCleanUp(now, e, end) {
		return
	}
	if end.Cause != nil && !a.Always {
		a.Cause = end.Cause
		e.task.SetAfter(a)
		cancelled := task.Outcome{State: task.Cancelled, Failure: dependencyFailed(end)}
		ds.core.finish(now, e, cancelled, string(reason.DependencyFailed))
		ds.keepWithFailure(now, e, end)
		return
	}
	if a.Pipe {
		a.Bytes = min(end.ResultBytes, maxSize)
	} else {
		a.Bytes += end.Bytes
	}
	if f := ds.copyRefused(e, &a, end); f != nil {
		ds.core.finish(now, e, task.Outcome{State: task.Failed, Failure: f}, f.Reason)
		return
	}
	if w.resolved == nil {
		w.resolved = map[int]struct{}{}
	}
	w.resolved[index] = struct{}{}
	w.notes = append(w.notes, task.Note{Name: task.DependencyNote(index), Body: end.Note})
	ds.closeOne(e, a)
	if e.task.Open() == 0 {
		w.resolved = nil
		ds.count(e, -1)
		if e.worthRenewing(now) {
			ds.core.outlastWait(now, e, now)
		}
		ds.core.endWait(now, e, task.WaitDependencies)
	}
}

// closeOne gives e its new After, with one open dependency less.
func (ds *Dependencies) closeOne(e *entry, a task.After) {
	a.Open--
	ds.setAfter(e, a)
	ds.open--
	ds.core.Writes.touch(e)
}

// setAfter replaces the After of a task that is in no queue, and updates its size and its owner's bytes.
func (ds *Dependencies) setAfter(e *entry, a task.After) {
	old, payload := e.task.After(), int(e.size)-e.task.InputBytes()
	more := (a.Open-old.Open)*task.DependencyBytes + ds.copiedBytes(&a) - ds.copiedBytes(old)
	e.task.SetAfter(a)
	e.size = int32(min(payload+e.task.InputBytes(), maxSize))
	e.bytes += more
	ds.core.Quotas.Add(e.task.Owner, 0, more)
}

// copiedBytes returns the size of the results that were copied for a task. a may be nil.
func (ds *Dependencies) copiedBytes(a *task.After) int {
	if a == nil || a.OmitResults || a.Bytes > ds.core.opt.MaxInputBytes { // such a result is in the blob store
		return 0
	}
	return a.Bytes
}

// copyRefused returns why e has no room for the copy of an outcome, or nil. a is its After with that copy.
func (ds *Dependencies) copyRefused(e *entry, a *task.After, end *task.Ending) *task.Failure {
	size := a.Bytes
	if e.task.Blob == nil { // else the payload is not part of the message
		size += int(e.size) - e.task.InputBytes()
	}
	if limit := ds.core.opt.MaxInputBytes; !a.Pipe && !a.OmitResults && size > limit {
		return notesTooLarge(end, size, limit)
	}
	if len(end.Note) <= task.DependencyBytes || end.Cause != nil { // it takes the place of the open dependency
		return nil
	}
	if quota, over := ds.core.Quotas.NotesExceed(e.task.Owner, end.Bytes-task.DependencyBytes); over {
		return copyOverQuota(end, e.task.Owner, quota)
	}
	return nil
}

func copyOverQuota(end *task.Ending, owner string, quota int) *task.Failure {
	return &task.Failure{Reason: string(reason.NotesTooLarge), Message: fmt.Sprintf(
		"its copy of the result of %s has %d bytes, and the tasks of principal %s may have %d in all: "+
			"%sset omit_results, or raise queued_bytes or --principal-bytes",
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
		message = fmt.Sprintf("its dependency %s did not run, because task %s is %v: %s",
			end.TaskID, c.TaskID, c.State, c.Reason)
	}
	if c.Message != "" {
		message += ": " + c.Message
	}
	return &task.Failure{Reason: string(reason.DependencyFailed), Message: message}
}

func notesTooLarge(end *task.Ending, size, limit int) *task.Failure {
	return &task.Failure{Reason: string(reason.NotesTooLarge), Message: fmt.Sprintf(
		"with the outcome of %s, its payload and inputs have %d bytes; at most %d are allowed: set omit_results, "+
			"join in several steps, or raise --max-payload",
		end.TaskID, size, limit)}
}

// Withdraw removes a waiting task that is on disk as if it had never been submitted. It reports
// whether the task was waiting; the caller must then delete it from the store.
func (ds *Dependencies) Withdraw(now time.Time, ref Ref) bool {
	e := ds.core.tasks.get(ref)
	if e == nil || !e.waitsForTasks() {
		return false
	}
	ds.core.revoke(now, e)
	return true
}

// abort ends the wait of a task that is about to end or to become cold, if it has one.
func (ds *Dependencies) abort(e *entry) {
	ds.core.leaveRun(e)
	if e.waitsForTasks() {
		ds.open -= e.task.Open()
		ds.count(e, -1)
		ds.core.effects = append(ds.core.effects, Effect{Kind: EndAwait, Ref: e.ref, TaskID: e.task.ID})
	}
}

// take returns the notes that must be written with the record of e. They are returned again until
// saved is called.
func (ds *Dependencies) take(e *entry) []task.Note {
	w := ds.of(e)
	if w == nil {
		return nil
	}
	w.saving = len(w.notes)
	return slices.Clip(w.notes)
}

// saved records that the notes of the last take are on disk.
func (ds *Dependencies) saved(e *entry) {
	w := ds.of(e)
	if w == nil {
		return
	}
	w.notes = append([]task.Note(nil), w.notes[w.saving:]...)
	w.saving = 0
	if len(w.notes) == 0 && !e.waitsForTasks() {
		ds.drop(e)
	}
}

// drop must be called before e leaves the tables with unsaved notes.
func (ds *Dependencies) drop(e *entry) {
	if ds.of(e) == nil {
		return
	}
	delete(ds.byEntry, e)
	if len(ds.byEntry) == 0 {
		ds.byEntry = nil // so that memory shrinks again
	}
}

func (ds *Dependencies) of(e *entry) *dependent {
	if e.task.After() == nil {
		return nil
	}
	return ds.byEntry[e]
}

// check verifies that no task runs early, and that each open dependency is counted.
func (ds *Dependencies) check() error {
	open, known, dependents := 0, 0, map[*function]int{}
	for _, e := range ds.core.tasks.entries {
		if e == nil {
			continue
		}
		w := ds.of(e)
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
	if open != ds.open || known != len(ds.byEntry) {
		return fmt.Errorf("%d open dependencies and %d waits are counted; the tables hold %d and %d",
			ds.open, len(ds.byEntry), open, known)
	}
	tasks := 0
	for _, f := range ds.core.functions {
		tasks += f.dependents
		if f.dependents != dependents[f] {
			return fmt.Errorf("function %s counts %d tasks with open dependencies; the tables hold %d",
				f.name, f.dependents, dependents[f])
		}
	}
	if tasks != ds.tasks {
		return fmt.Errorf("%d tasks with open dependencies are counted; the tables hold %d", ds.tasks, tasks)
	}
	return nil
}
