package balance

import "reparto/internal/core/task"

// pin is why a durable task can't become cold. A cold task has only its record and its place in an index,
// so a task stays in memory while the State knows more of it than that, or while others need it there.
type pin uint8

const (
	notPinned pin = iota

	// These follow from the task and the limits of its function, and may last as long as it waits.

	hasDependencies // the caller reports outcomes only to tasks in memory
	hasRelatives    // likewise for its parent and its open children, until it is dormant
	leadsLine       // it is among the first of its line, or the line has no cold end

	// These pass soon, or concern few tasks.

	inAttempt   // it runs, its worker may still answer or reclaim it, or it has ended
	unsureStore // the store has refused it, or may have another task of its ID
	aboutToEnd  // a bulk action is about to cancel it
	awaitedHere // a task that is not durable waits for its end; see KeepLatest.MustStore
	nextOfKey   // the end of an older task lets it start, and can't wake a cold task; see candidate.isFirstBlocked
)

// pinned returns why a durable task in the tables can't become cold.
func pinned(e *entry) pin {
	switch {
	case pinnedByAfter(&e.task, e.fn):
		return hasDependencies
	case watchesRelatives(&e.task):
		return hasRelatives
	case e.member().needsMemory():
		return leadsLine
	case !e.unassigned() || e.keepsPlace || e.suspect() || len(e.late()) > 0 || e.mayBeReclaimed():
		return inAttempt
	case e.d.refused || e.d.hides:
		return unsureStore
	case e.waitsFor.Has(task.WaitCancel):
		return aboutToEnd
	case e.candidate().precedesSubmitted():
		return awaitedHere
	case e.candidate().isFirstBlocked():
		return nextOfKey
	}
	return notPinned
}

// willBePinned reports whether a task that is not in the tables yet will probably get a lasting pin. f may be nil.
func willBePinned(t *task.Task, f *function) bool {
	return pinnedByAfter(t, f) || watchesRelatives(t) || f != nil && f.lined() && f.lineShelf(t.Owner, t.Key) == nil
}

// pinnedByAfter reports whether a task has dependencies. That of a clean-up counts as a relative, unless other tasks
// of its key are ordered by it. f may be nil.
func pinnedByAfter(t *task.Task, f *function) bool {
	return t.After() != nil && (!t.IsCleanUp() || f != nil && (f.lined() || f.keepsLatest()))
}

// mayBeReclaimed reports whether the last attempt of e was lost with a worker that may still run it.
func (e *entry) mayBeReclaimed() bool {
	past := e.past()
	if len(past) == 0 {
		return false
	}
	last := &past[len(past)-1]
	return last.lost && last.attempt == int(e.attempt)
}
