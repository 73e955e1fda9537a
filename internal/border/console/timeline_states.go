package console

import "reparto/internal/wire/runs"

// rowState returns the state that the timeline shows for a row below a task, or for a task.
//
// Whatever a run has saved is runs.Succeeded once its time is over, also a pause or a wait without a result. Readers
// take a green mark for work that is done, so those rows say what has happened instead.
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
