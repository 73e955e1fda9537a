package dispatch

import (
	"log/slog"
	"time"

	"reparto/internal/core/balance"
)

// refuseExcess is the cure for overload that works with any slots, keys and callers.
const refuseExcess = "set the function's limit max-running to the calls that its workers finish " +
	"in half a timeout, with on-limit: refuse"

// logWarnings writes a line for each warning of the core, which keeps them from repeating.
func logWarnings(log *slog.Logger, warnings []balance.Warning) {
	for _, warning := range warnings {
		switch w := warning.(type) {
		case balance.Overloaded:
			log.Warn("function is overloaded: its calls start too late for their callers", "function", w.Function,
				"waited", w.Waited.Round(time.Millisecond), "do", overloadCure(w))
		case balance.TooManySlots:
			log.Warn("function is overloaded: its calls wait inside workers that have too many slots",
				"function", w.Function, "worker_id", w.WorkerID, "slots", w.Slots,
				"took_alone", w.Alone.Round(time.Millisecond), "took_lately", w.Lately.Round(time.Millisecond),
				"do", "set slots to what the worker really runs at once, or "+refuseExcess)
		case balance.FunctionFailing:
			log.Warn("function is failing: five tasks in a row ended with errors or timeouts", "function", w.Function,
				"task_id", w.TaskID, "reason", w.Reason,
				"do", "no worker is blamed so far, since no other one has kept succeeding: check "+commonCauses(w.LatestError))
		case balance.WorkerFailing:
			log.Warn("worker is failing: five errors or timeouts in a row", "worker_id", w.WorkerID,
				"function", w.Function, "task_id", w.TaskID, "reason", w.Reason, "passed_over", w.PassedOver,
				"do", "other workers have succeeded meanwhile: see this one's log, and repair or stop it; "+
					"if it is healthy, check "+commonCauses(w.LatestError))
		case balance.WorkerRecovered:
			log.Info("worker has recovered", "worker_id", w.WorkerID, "function", w.Function)
		}
	}
}

func overloadCure(w balance.Overloaded) string {
	cure := "add workers, or " + refuseExcess
	if w.HungUp {
		return "let callers send their timeout instead of only hanging up; also " + cure
	}
	return cure
}

// commonCauses names what can fail tasks in this way at a healthy worker.
func commonCauses(latest balance.LatestError) string {
	if latest.TimedOut {
		return "what the handler waits for, the timeout, and whether workers have too many slots"
	}
	return "the handler, the services that it uses, and the payloads"
}
