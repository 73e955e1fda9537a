package ledger

import (
	"slices"

	"reparto/internal/core/task"
)

// OpenChildren returns the indices of the names that are Open, in ascending order.
func (l *Ledger) OpenChildren() (indices []int) {
	for i := range l.names {
		if l.names[i].Open() {
			indices = append(indices, i)
		}
	}
	return indices
}

// LacksOutcome reports whether this child is open, and has this index. One of an earlier task.Life has none.
func (l *Ledger) LacksOutcome(index int, childID string) bool {
	return index < len(l.names) && l.names[index].Open() && l.names[index].ChildID == childID
}

// EndChild saves the outcome of an open child. It reports whether that ends a wait of Await.
func (l *Ledger) EndChild(index int, end *task.Ending) (waitIsOver bool) {
	l.names[index].State = end.State
	l.names[index].outcomeBytes = int32(max(end.Bytes, len(end.Note)))
	l.notes.Add(task.Note{Name: task.OutcomeNote(index), Body: end.Note})
	if !end.Finished.IsZero() {
		l.names[index].Ended = end.Finished
		l.rewriteChild(index)
	}
	for _, needed := range l.awaited[index] {
		*needed--
		waitIsOver = waitIsOver || *needed == 0
	}
	delete(l.awaited, index)
	return waitIsOver
}

// RestartChild saves that the handler must start an open child again. It reports whether Await had a wait
// for it, which is then over.
func (l *Ledger) RestartChild(index int) (waitIsOver bool) {
	l.names[index].Restart = true
	l.rewriteChild(index)
	waitIsOver = len(l.awaited[index]) > 0
	delete(l.awaited, index)
	return waitIsOver
}

// RestartChildren is for a task that was retried by hand. Its handler starts all children again that may not
// have succeeded, except those after whose failure it went on to something else. It returns the indices of the
// children whose outcomes it has deleted.
func (l *Ledger) RestartChildren() (forgotten []int) {
	for i := range l.names {
		n := &l.names[i]
		if n.failed() && !n.StaysFailed(len(l.names)) {
			n.State, n.Seen, n.outcomeBytes = task.None, 0, 0
			l.notes.Add(task.Note{Name: task.OutcomeNote(i)})
			forgotten = append(forgotten, i)
		}
		if n.Open() {
			l.RestartChild(i)
		}
	}
	return forgotten
}

// MarkSeen saves that a wait has returned the failure of a child to the handler. It reports whether that is
// new; for a child that has not failed it is not.
func (l *Ledger) MarkSeen(index int) (changed bool) {
	n := &l.names[index]
	if !n.failed() || n.Seen != 0 {
		return false
	}
	n.Seen = int32(len(l.names))
	l.seen = append(l.seen, int32(index))
	l.rewriteChild(index)
	return true
}

// MarkHandled saves that the handler begins a step after the failures that it has seen. It reports whether that is new.
func (l *Ledger) MarkHandled() (changed bool) {
	for _, index := range l.seen {
		n := &l.names[index]
		if n.Seen > 0 && !n.StaysFailed(len(l.names)) {
			n.Handled, changed = true, true
			l.rewriteChild(int(index))
		}
	}
	l.seen = nil
	return changed
}

// rewriteChild writes the note of a child again.
func (l *Ledger) rewriteChild(index int) {
	step := l.names[index].Step
	step.Value = []byte(l.names[index].ChildID)
	l.notes.Add(step.Note(index))
}

// Await begins waits for children and for signals of some names, and saves them. It returns false instead if one of
// them is over, or needs a child to be started again.
func (l *Ledger) Await(waits []task.ChildWait, signals []string) bool {
	if !l.AwaitStored(waits, signals) {
		return false
	}
	if len(waits) > 0 {
		l.notes.Add(task.WaitsNote(waits))
	}
	if len(signals) > 0 {
		l.notes.Add(task.AwaitedSignalsNote(signals))
	}
	return true
}

// AwaitStored is Await for waits that are saved already.
func (l *Ledger) AwaitStored(waits []task.ChildWait, signals []string) bool {
	if slices.ContainsFunc(signals, l.SignalWaitIsOver) {
		return false
	}
	awaited := map[int][]*int{}
	for _, w := range waits {
		needed := new(int)
		for _, i := range w.Children {
			if n := &l.names[i]; n.Open() {
				awaited[i] = append(awaited[i], needed)
				*needed++
			} else if w.Any || n.Restart {
				return false
			}
		}
		if *needed == 0 {
			return false
		}
		if w.Any {
			*needed = 1
		}
	}
	l.awaited, l.inbox.awaited = awaited, signals
	return true
}

// EndAwait ends all waits of Await.
func (l *Ledger) EndAwait() { l.awaited, l.inbox.awaited = nil, nil }

// Awaited returns for how many children there are waits.
func (l *Ledger) Awaited() int { return len(l.awaited) }

// AwaitedIDs returns the IDs of these children, in any order.
func (l *Ledger) AwaitedIDs() (ids []string) {
	for i := range l.awaited {
		ids = append(ids, l.names[i].ChildID)
	}
	return ids
}
