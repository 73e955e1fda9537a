package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"reparto/internal/api"
	"reparto/internal/api/textpeers"
)

// others is the value of the label function that sums up all functions without series of
// their own. The name is reserved (see task.ReservedFunction), so the dispatcher never
// counts a function under it.
const others = "_other"

// describe declares the metric reparto_NAME. help is plain text that says what the metric means, what to do, and which
// values its labels have. "make appendix" copies it to docs/reference/metrics.md.
func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("reparto_"+name, help, labels, nil)
}

var (
	queued = describe("queued_tasks",
		"Tasks that wait for a worker. If the number keeps growing, the function has too few workers, or none: see "+
			"reparto functions.",
		"function")
	scheduled = describe("scheduled_tasks",
		"Tasks that wait for their start time, for the end of a backoff, or behind another task of their key. If "+
			"there are many and you delay none, tasks are failing and being retried.",
		"function")
	waiting = describe("waiting_tasks",
		"Tasks that wait for other tasks, by the option 'after'. They are not among the scheduled tasks.", "function")
	running = describe("running_tasks", "Tasks that are assigned to a worker.", "function")
	demand  = describe("demand_slots",
		"Slots that this balancer's tasks could keep busy: running tasks, and queued tasks that no limit, pause or "+
			"failing store holds back. The value is at least the mean use of the last one to two minutes, and at "+
			"least 1 if a task ran in that time. Scale your workers by this metric.",
		"function")
	oldest = describe("oldest_queued_seconds",
		"How long the oldest queued task has waited, without delays, sleeps and backoffs.", "function")
	submitted = describe("tasks_submitted_total",
		"Tasks that were accepted, whether submitted or enqueued.", "function")
	handed = describe("tasks_handed_over_total",
		"Tasks that were sent over the link to workers of other balancers. If these are most of your tasks, connect "+
			"more workers to this balancer.",
		"function")
	returned = describe("tasks_returned_total",
		"Tasks that were handed over and came back, because no worker of the other balancer was free after all.",
		"function")
	foreign = describe("tasks_foreign_total",
		"Tasks of other balancers that came over the link, and were assigned to workers of this balancer.", "function")
	retried = describe("tasks_retried_total",
		"Attempts after the first: the worker was lost, the attempt timed out, the handler asked for a retry, or a "+
			"step has backed off for more than a second.",
		"function")
	attempts = describe("attempts_total",
		"Attempts that were assigned to workers. If the count stands still while tasks wait and none runs, no "+
			"connected worker offers the function, or the function is paused.",
		"function")
	lost = describe("attempts_lost_total",
		"Attempts that were lost with their worker. Their tasks run again, up to the limit of lost workers. Attempts "+
			"that a stop of the balancer interrupts are not counted.",
		"function")
	finished = describe("tasks_finished_total",
		"Tasks that have ended as SUCCEEDED, FAILED, CANCELLED or EXPIRED. If tasks expire, there are too few workers "+
			"for their time limits. If tasks fail, see the workers' log and reparto list --state failed.",
		"function", "state")
	unhandled = describe("tasks_unhandled_total",
		"The FAILED and EXPIRED tasks that need a person; alert on this metric. A child counts only if it is "+
			"detached. Otherwise its parent handles the outcome, such as a question that has timed out, or fails and "+
			"is counted itself.",
		"function", "state")
	waited = describe("dispatch_latency_seconds",
		"Time from when a task could run until it was assigned to a worker.", "function")
	ran = describe("run_seconds", "Time from the assignment of a task to the worker's answer.", "function")

	keys = describe("keys",
		"Keys in use. At --max-function-keys, tasks with new keys are refused.", "function")
	limited = describe("limited_tasks",
		"Queued tasks that wait for a limit of their function or key. More workers do not help these tasks.",
		"function")
	superseded = describe("tasks_superseded_total",
		"Waiting tasks that a newer task of their key has replaced, under keep-latest or key-debounce. They also "+
			"count as CANCELLED.",
		"function")

	tasksRefused = describe("tasks_refused_total",
		"Tasks that were refused individually, on streams and in batches. QUEUE_FULL means that clients submit more "+
			"than the workers can do. For RATE_LIMITED, TOO_MANY_KEYS and WOULD_MISS_DEADLINE, check the limits of "+
			"the function.",
		"reason")
	callsRefused = describe("calls_refused_total",
		"Requests that were refused, including Submit. UNAUTHENTICATED and PERMISSION_DENIED mean that a token or a "+
			"right is missing. For RATE_LIMIT and other limits, check the limits of the caller. All invalid fields "+
			"count under the reason INVALID_ARGUMENT.",
		"code", "reason")

	failingWorkers = describe("failing_workers",
		"Workers that are failing for any function: their latest tasks have all failed, while other workers succeed.")
	workerFailing = describe("worker_failing",
		"1 while this worker is failing for this function; see the worker's log. There are at most 100 series.",
		"worker_id", "function")

	ended = describe("worker_sessions_ended_total",
		"Sessions of workers that have ended, by the reason that the log line 'worker left' also has. left: the "+
			"normal end; the worker closed its stream after draining, or while it had no task. drained: the same, "+
			"after reparto drain or DrainWorker. broken: the worker or its machine died, the connection was cut, or "+
			"the worker closed its stream with tasks and without draining. silent: no heartbeat came for three "+
			"intervals, because the worker hangs, its machine is overloaded or down, or a proxy holds back the "+
			"stream. not_reading: the worker read none of the sent data for --send-limit. replaced: another session "+
			"used the same worker_id, because the worker reconnected before the balancer noticed its dead stream, or "+
			"because two workers have one ID. refused: after the registration, the principal lost its right, the "+
			"token expired, or the worker violated the protocol; the log line has the error. stopping: the balancer "+
			"is stopping.",
		"reason")
	workers   = describe("workers", "Connected workers.")
	slots     = describe("slots", "Slots of all workers that are not disconnecting.")
	freeSlots = describe("free_slots",
		"Slots without a task, at workers that are not disconnecting. If the number stays at 0, more workers would "+
			"help.")
	heldBytes = describe("held_bytes", "Bytes of all queued and running tasks. The limit is --max-bytes.")
	coldTasks = describe("cold_tasks", "Unfinished tasks that are only in the store.")
	draining  = describe("draining", "1 while the balancer is stopping, else 0.")
	storeUp   = describe("store_up",
		"1 while the store accepts new tasks. At 0, new durable tasks are refused, and stored tasks are not assigned "+
			"either, unless the disk is only nearly full. The log has the cause.")
	textPeers = describe("text_peers",
		"Connected addresses that use the text protocol, at each adapter, by kind: client or worker. To list them, "+
			"run reparto legacy.",
		"kind")
	textTasks = describe("text_tasks_total",
		"Tasks that a text client has submitted, or a text worker has answered. Do not add up the values of several "+
			"balancers: an adapter that moves to another balancer reports its total to both.",
		"kind")
)

// collector reads the dispatcher and the border at each scrape.
type collector struct {
	dispatcher Dispatcher
	border     Border
	problems   Problems
}

// Describe sends nothing, because the series depend on the functions in use.
func (*collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(to chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		send(to, d, prometheus.GaugeValue, v, labels)
	}
	counter := func(d *prometheus.Desc, v float64, labels ...string) {
		send(to, d, prometheus.CounterValue, v, labels)
	}
	m, info := c.dispatcher.Measures(), c.dispatcher.Info()
	for _, f := range m.Functions {
		name := f.Function
		if name == "" {
			name = others
		} else {
			gauge(oldest, f.OldestAge.Seconds(), name)
			gauge(demand, float64(f.Demand), name)
			gauge(keys, float64(f.Keys), name)
			gauge(limited, float64(f.Limited), name)
		}
		gauge(queued, float64(f.Queued), name)
		gauge(scheduled, float64(f.Scheduled), name)
		gauge(waiting, float64(f.Waiting), name)
		gauge(running, float64(f.Running), name)
		counter(submitted, float64(f.Totals.Submitted), name)
		counter(retried, float64(f.Totals.Retried), name)
		counter(superseded, float64(f.Totals.Superseded), name)
		counter(handed, float64(f.Totals.HandedOver), name)
		counter(returned, float64(f.Totals.Returned), name)
		counter(foreign, float64(f.Totals.Foreign), name)
		counter(attempts, float64(total(f.Dispatch)), name)
		counter(lost, float64(f.Totals.Lost), name)
		counter(finished, float64(f.Totals.Succeeded), name, "SUCCEEDED")
		counter(finished, float64(f.Totals.Failed), name, "FAILED")
		counter(finished, float64(f.Totals.Cancelled), name, "CANCELLED")
		counter(finished, float64(f.Totals.Expired), name, "EXPIRED")
		failed, expired := f.Totals.Unhandled()
		counter(unhandled, float64(failed), name, "FAILED")
		counter(unhandled, float64(expired), name, "EXPIRED")
		histogram(to, waited, f.Dispatch, name)
		histogram(to, ran, f.Run, name)
		collectCalls(to, name, &f)
	}
	problems, _ := c.problems.List() // a count that stops at its limit still raises the alert
	collectProblems(to, problems)
	collectPoolProblems(to, m.Functions, problems)
	gauge(workers, float64(info.Sessions))
	gauge(slots, float64(m.Slots))
	gauge(freeSlots, float64(m.FreeSlots))
	gauge(failingWorkers, float64(m.FailingWorkers))
	for _, w := range m.Failing {
		gauge(workerFailing, 1, w.WorkerID, w.Function)
	}
	for reason, n := range m.SessionsEnded {
		counter(ended, float64(n), string(reason))
	}
	gauge(heldBytes, float64(info.Bytes))
	gauge(coldTasks, float64(info.Cold))
	gauge(draining, one(info.Draining))
	gauge(storeUp, one(info.StoreError == nil))

	calls, tasks := c.border.RefusalCounts()
	for why, n := range calls {
		counter(callsRefused, float64(n), why.Code.String(), why.Reason)
	}
	for reason, n := range byReason(tasks) {
		counter(tasksRefused, float64(n), reason)
	}
	text := c.border.TextPeers()
	for kind, n := range map[string]textpeers.Count{"client": text.Clients, "worker": text.Workers} {
		gauge(textPeers, float64(n.Open), kind)
		counter(textTasks, float64(n.Tasks), kind)
	}
}

// send sends a sample. A label that is not UTF-8 gives an invalid metric, which the
// handler omits and counts; a panic here would end the process.
func send(to chan<- prometheus.Metric, d *prometheus.Desc, kind prometheus.ValueType, v float64, labels []string) {
	m, err := prometheus.NewConstMetric(d, kind, v, labels...)
	if err != nil {
		m = prometheus.NewInvalidMetric(d, err)
	}
	to <- m
}

func byReason(counts map[api.Refused]uint64) map[string]uint64 {
	sums := map[string]uint64{}
	for why, n := range counts {
		sums[why.Reason] += n
	}
	return sums
}

func one(is bool) float64 {
	if is {
		return 1
	}
	return 0
}
