package sim

import (
	"slices"
	"sync"
	"time"

	"reparto/internal/core/task"
)

// A point is a short window in the life of a task, which a fault at a random time would miss.
type point string

const (
	callAcknowledged   point = "after an acknowledgement of Enqueue"
	actionAcknowledged point = "after an acknowledgement of an action or an answer"

	beforeNewTask point = "before the write of a new task"
	afterNewTask  point = "after the write of a new task"
	beforeOutcome point = "before the write of an outcome"
	afterOutcome  point = "after the write of an outcome"
	beforeNotes   point = "before the write of steps or output"
	afterNotes    point = "after the write of steps or output"
	beforeChange  point = "before another write"
	afterChange   point = "after another write"

	assignmentArrived  point = "when an assignment arrives"
	cancelArrived      point = "when a cancel arrives"
	saveOnItsWay       point = "while a save is on its way"
	saveAcknowledged   point = "after an acknowledgement of a save"
	outputOnItsWay     point = "while output is on its way"
	outputAcknowledged point = "after an acknowledgement of output"
	resultOnItsWay     point = "while a result is on its way"
	resultAcknowledged point = "after an acknowledgement of a result"
)

// points returns those that the load of a plan reaches.
func (p *plan) points() []point {
	all := []point{
		callAcknowledged, beforeNewTask, afterNewTask, beforeOutcome, afterOutcome, beforeChange, afterChange,
		assignmentArrived, resultOnItsWay, resultAcknowledged,
	}
	if len(p.Actions) > 0 || p.has(questions) {
		all = append(all, actionAcknowledged, actionAcknowledged, cancelArrived)
	}
	if p.has(output) {
		all = append(all, outputOnItsWay, outputOnItsWay, outputAcknowledged, beforeNotes, afterNotes)
	}
	if p.has(runs) {
		all = append(all, saveOnItsWay, saveAcknowledged, saveAcknowledged, beforeNotes, afterNotes)
	}
	return all
}

// A writeKind is the two points around a write.
type writeKind struct{ before, after point }

// kindOfWrite returns the zero value for a write that changes no task.
func kindOfWrite(changes []task.Change) writeKind {
	has := func(accept func(task.Change) bool) bool { return slices.ContainsFunc(changes, accept) }
	switch {
	case has(func(c task.Change) bool { return c.Record != nil && c.Record.State.Terminal() }):
		return writeKind{beforeOutcome, afterOutcome}
	case has(func(c task.Change) bool { return c.New }):
		return writeKind{beforeNewTask, afterNewTask}
	case has(func(c task.Change) bool { return len(c.Notes) > 0 }):
		return writeKind{beforeNotes, afterNotes}
	case has(func(c task.Change) bool { return c.Record != nil || c.Forget != "" }):
		return writeKind{beforeChange, afterChange}
	}
	return writeKind{}
}

// aims holds the faults that wait for their points. The goroutine that reaches a point starts the fault
// itself, so nothing else happens in between.
type aims struct {
	mu      sync.Mutex // guards waiting, and is held while a fault starts
	waiting map[point]strike
}

// A strike starts a fault. The balancer or the worker is nil if the point concerns none in particular.
type strike func(*balancer, *process)

// await lets s strike when a point is next reached, in place of an earlier one that still waits for it.
func (a *aims) await(at point, s strike) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.waiting == nil {
		a.waiting = map[point]strike{}
	}
	a.waiting[at] = s
}

// pass reports that a point is reached. The caller must not hold the history's mutex.
func (a *aims) pass(at point, b *balancer, worker *process) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if s := a.waiting[at]; s != nil {
		delete(a.waiting, at)
		s(b, worker)
	}
}

// clear drops the faults that still wait. None starts after it has returned.
func (a *aims) clear() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.waiting = nil
}

// acknowledged passes a point after a client's call, with the balancer that has last written its task.
func (w *world) acknowledged(at point, id string) {
	var writer *balancer
	w.history.locked(func() {
		if versions := w.history.versionsOf(id); len(versions) > 0 {
			writer = w.balancers[processNumber(versions[len(versions)-1].by.name)]
		}
	})
	w.aims.pass(at, writer, nil)
}

// failReadsOfFlood aims failReads at a balancer that has just got a backlog, for long enough that it must say so.
func (w *world) failReadsOfFlood() {
	target, start := w.storeFaultOf(failReads, w.balancers[0])
	if start == nil {
		return
	}
	f, mend := w.history.begin(failReads, target), start()
	sleep(w.ctx, 10*time.Second)
	mend()
	w.history.heal(f)
}
