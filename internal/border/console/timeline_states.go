package console

import "reparto/internal/wire/runs"

// rowState returns the state that the timeline shows for a row: a task, or one of its steps or waits.
//
// The row of a saved step or wait has the state runs.Succeeded as soon as it is over, even if something went wrong.
// Examples are the wait between two tries of a failing step, and a wait that has timed out. The timeline draws
// runs.Succeeded as a green tick, which would mislead users. So rowState gives such rows a different icon and label.
func (lc locale) rowState(r *runs.Row) stateData {
	retriedStep, _ := r.FailedTry()
	switch {
	case r.State != runs.Succeeded:
		return lc.runState(r.State)
	case retriedStep != "":
		return stateData{"handled", stateLooks[runs.Failed].icon, lc.T["FailedTry"]}
	case r.Kind == runs.ReceiveRow && len(r.Signals) == 0:
		return stateData{"handled", stateLooks[runs.Expired].icon, lc.T["NoSignal"]}
	case r.IsTimeout(), r.HasFailedTries:
		return stateData{"handled", "–", lc.T["RowEnded"]}
	default:
		return lc.runState(r.State)
	}
}
