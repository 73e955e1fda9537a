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
		case balance.WorkerFailing:
			log.Warn("worker is failing: five errors or timeouts in a row", "worker_id", w.WorkerID,
				"function", w.Function, "task_id", w.TaskID, "reason", w.Reason, "passed_over", w.PassedOver,
				"do", failingCure(w))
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

func failingCure(w balance.WorkerFailing) string {
	const alone = "see the worker's log; if other workers succeed, repair or stop it; otherwise check "
	if w.TimedOut {
		return alone + "what the handler waits for, the timeout, and whether the worker has too many slots"
	}
	return alone + "the handler, the services that it uses, and the payloads"
}
