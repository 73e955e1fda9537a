package ledger

import "reparto/internal/core/task"

// Clear deletes all names and the signals that these have taken, and updates the sums of run. The signals of the
// receives in undelivered are unread again. It writes nothing for a signal that stays.
func (l *Ledger) Clear(run *task.Run, undelivered []string) {
	for _, name := range undelivered {
		if index, known := l.byName[name]; known {
			l.names[index].signals = nil
		}
	}
	read := make([]bool, len(l.inbox.signals))
	for index := range l.names {
		n := &l.names[index]
		l.notes.Add(task.ForgetName(index, n.State != task.None)...)
		for _, signal := range n.signals {
			read[signal] = true
		}
	}
	l.notes.Add(task.WaitsNote(nil)) // it may name forgotten children

	rest := task.Saves{Deleted: l.inbox.deleted}
	var deleted []task.Signal
	for index := range l.inbox.signals {
		if s := l.inbox.signals[index].outline(); read[index] {
			deleted = append(deleted, s)
		} else {
			rest.Signals = append(rest.Signals, s)
		}
	}
	l.notes.Add(rest.Deleted.Add(run, deleted)...)
	*l = *New(l.notes, &rest)

	run.Names, run.Bytes = 0, 0
	run.Open, run.CleanUps = 0, 0
	run.Inbox.Unread = run.Inbox.Signals
}
