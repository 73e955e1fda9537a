package dispatch

import (
	"log/slog"
	"strings"
	"time"

	"reparto/internal/core/balance"
	"reparto/internal/core/shell"
	"reparto/internal/core/task"
)

// OverdueCure says what to do about a handler that its task waits for; see balance.HandlerOverdue.
const OverdueCure = "if it hangs, restart its worker; then make the handler return when it is cancelled, " +
	"run it in a process, or give it the option to retry while running"

// logWarnings writes a line for each warning of the core, which keeps them from repeating. inFile has the limits that
// the file of --functions sets.
func logWarnings(log *slog.Logger, warnings []balance.Warning, inFile map[string]task.FunctionLimits) {
	warn := func(warning balance.Warning, function string, details ...any) {
		_, isInFile := inFile[function]
		advice := adviceFor(warning, isInFile)
		log.Warn(advice.Trouble, append(details, "do", advice.Remedy)...)
	}
	for _, warning := range warnings {
		switch w := warning.(type) {
		case balance.Overloaded:
			warn(w, w.Function, "function", w.Function, "waited", w.Waited.Round(time.Millisecond))
		case balance.TooManySlots:
			warn(w, w.Function, "function", w.Function, "worker_id", w.WorkerID, "slots", w.Slots,
				"took_alone", w.Alone.Round(time.Millisecond), "took_lately", w.Lately.Round(time.Millisecond))
		case balance.ReachedMaxWait:
			warn(w, w.Function, "function", w.Function, "max_wait", w.MaxWait)
		case balance.FunctionFailing:
			warn(w, w.Function, "function", w.Function, "task_id", w.TaskID, "reason", w.Reason)
		case balance.WorkerFailing:
			warn(w, w.Function, "worker_id", w.WorkerID, "function", w.Function, "task_id", w.TaskID, "reason", w.Reason,
				"passed_over", w.PassedOver)
		case balance.HandlerOverdue:
			log.Warn("a handler has not returned after its time ran out, and its task waits for it",
				"function", w.Function, "task_id", w.TaskID, "worker_id", w.WorkerID, "do", OverdueCure)
		case balance.WorkerRecovered:
			log.Info("worker has recovered", "worker_id", w.WorkerID, "function", w.Function)
		}
	}
}

// adviceFor returns the words for a warning, or for balance.ProblemTimeouts if warning is nil. inFile says that the
// file of --functions has the function's limits.
func adviceFor(warning balance.Warning, inFile bool) Advice {
	switch w := warning.(type) {
	case balance.Overloaded:
		return Advice{"function is overloaded: its calls start too late for their callers", overloadCure(w, inFile)}
	case balance.TooManySlots:
		return Advice{
			"function is overloaded: its calls wait inside workers that have too many slots", tooManySlotsCure(w, inFile),
		}
	case balance.ReachedMaxWait:
		return Advice{"calls have reached their function's max-wait, and were ended unstarted", maxWaitCure(w)}
	case balance.Unserved:
		trouble := "no worker offers the function, so its calls are lost"
		if w.Paused {
			trouble = "the function is paused, so its calls are lost"
		}
		return Advice{trouble, unservedCure(w.Function, w.Paused)}
	case balance.FunctionFailing:
		return Advice{
			"function is failing: five tasks in a row ended with errors or timeouts",
			"no worker is blamed so far, since no other one has kept succeeding: check " + commonCauses(w.LatestError),
		}
	case balance.WorkerFailing:
		return Advice{
			"worker is failing: five errors or timeouts in a row",
			"other workers have succeeded meanwhile: see this one's log, and repair or stop it, for example with " +
				shell.Command("drain", []string{w.WorkerID}) + "; if it is healthy, check " + commonCauses(w.LatestError),
		}
	default:
		return Advice{
			"over a fifth of the function's calls time out",
			"look for slow or stuck workers; if there are none, add workers, or give the calls a longer timeout",
		}
	}
}

func overloadCure(w balance.Overloaded, inFile bool) string {
	cure := "add workers, or end the calls that would start too late with " +
		settingLimits(w.Function, inFile, "--max-wait", w.MaxWait.String())
	if w.HungUp {
		return cure + "; also let callers send their timeout instead of only hanging up"
	}
	return cure
}

// tooManySlotsCure leaves N to the operator: the balancer can't see how many calls a worker really runs at once.
func tooManySlotsCure(w balance.TooManySlots, inFile bool) string {
	return "set slots to what the worker really runs at once, or keep the calls at the balancer with " +
		settingLimits(w.Function, inFile, "--max-running", "N", "--balance", "least-busy", "--max-wait", w.MaxWait.String()) +
		", where N is what all its workers really run at once"
}

func maxWaitCure(w balance.ReachedMaxWait) string {
	if w.Paused || w.Workers == 0 {
		return unservedCure(w.Function, w.Paused)
	}
	return "if this lasts, add workers, or raise the limit that the calls wait for; also look for long tasks that hold the slots"
}

func unservedCure(function string, paused bool) string {
	if paused {
		return "resume the function with " + shell.Command("resume", []string{function})
	}
	return "start a worker that offers the function"
}

// settingLimits returns the command that sets some limits. If the file of --functions has the function's limits, the
// balancer would refuse that command, so it returns the keys for the file. flags has pairs of a name and a value.
func settingLimits(function string, inFile bool, flags ...string) string {
	if !inFile {
		return shell.Command("functions limits", []string{function}, flags...)
	}
	var keys []string
	for i := 0; i < len(flags); i += 2 {
		keys = append(keys, strings.TrimPrefix(flags[i], "--")+": "+flags[i+1])
	}
	return "{" + strings.Join(keys, ", ") + "} in the file of --functions"
}

// commonCauses names what can fail tasks in this way at a healthy worker.
func commonCauses(latest balance.LatestError) string {
	if latest.TimedOut {
		return "what the handler waits for, the timeout, and whether workers have too many slots"
	}
	return "the handler, the services that it uses, and the payloads"
}
