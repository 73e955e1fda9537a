package dispatch

import (
	"log/slog"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/shell"
)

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
				"do", crowdingCure(w))
		case balance.ReachedMaxWait:
			log.Warn("calls have reached their function's max-wait, and were ended unstarted", "function", w.Function,
				"max_wait", w.MaxWait, "do", maxWaitCure(w))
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
	cure := "add workers, or end the calls that would start too late with " +
		limitsCommand(w.Function, "--max-wait", w.MaxWait.String())
	if w.HungUp {
		return cure + "; also let callers send their timeout instead of only hanging up"
	}
	return cure
}

// crowdingCure leaves N to the operator: the balancer can't see how many calls a worker really runs at once.
func crowdingCure(w balance.TooManySlots) string {
	return "set slots to what the worker really runs at once, or keep the calls at the balancer with " +
		limitsCommand(w.Function, "--max-running", "N", "--balance", "least-busy", "--max-wait", w.MaxWait.String()) +
		", where N is what all its workers really run at once"
}

func maxWaitCure(w balance.ReachedMaxWait) string {
	switch {
	case w.Paused:
		return "resume the function"
	case w.Workers == 0:
		return "start a worker that offers the function"
	}
	return "if this lasts, add workers, or raise the limit that the calls wait for"
}

func limitsCommand(function string, flags ...string) string {
	return shell.Command("functions limits", []string{function}, flags...)
}

// commonCauses names what can fail tasks in this way at a healthy worker.
func commonCauses(latest balance.LatestError) string {
	if latest.TimedOut {
		return "what the handler waits for, the timeout, and whether workers have too many slots"
	}
	return "the handler, the services that it uses, and the payloads"
}
