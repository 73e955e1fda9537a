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

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("reparto_"+name, help, labels, nil)
}

var (
	queued    = describe("queued_tasks", "Tasks that wait for a worker.", "function")
	scheduled = describe("scheduled_tasks", "Tasks that wait for their time, or for the end of a backoff.", "function")
	waiting   = describe("waiting_tasks", "Tasks that wait for other tasks. They are not among the scheduled ones.", "function")
	running   = describe("running_tasks", "Tasks that a worker has.", "function")
	demand    = describe("demand_slots", "Slots that the tasks could keep busy if there were enough workers.", "function")
	oldest    = describe("oldest_queued_seconds", "How long the oldest queued task has waited.", "function")
	submitted = describe("tasks_submitted_total", "Tasks accepted.", "function")
	handed    = describe("tasks_handed_over_total", "Tasks that were handed over to other balancers.", "function")
	returned  = describe("tasks_returned_total", "Handed over tasks that came back, because no worker there was free.", "function")
	foreign   = describe("tasks_foreign_total", "Tasks of other balancers that ran at workers of this one.", "function")
	retried   = describe("tasks_retried_total", "Attempts after the first that were given out.", "function")
	attempts  = describe("attempts_total", "Attempts that were given to workers.", "function")
	lost      = describe("attempts_lost_total", "Attempts that were lost with their worker.", "function")
	finished  = describe("tasks_finished_total", "Tasks that have their outcome.", "function", "state")
	unhandled = describe("tasks_unhandled_total", "Failed and expired tasks for which no parent answers.", "function", "state")
	waited    = describe("dispatch_latency_seconds", "From when a task could run to when a worker was given it.", "function")
	ran       = describe("run_seconds", "From when a worker was given a task to its answer.", "function")

	keys       = describe("keys", "Keys that are in use.", "function")
	limited    = describe("limited_tasks", "Queued tasks that wait for a limit of their function or their key.", "function")
	superseded = describe("tasks_superseded_total", "Queued tasks that a newer task of their key replaced.", "function")

	tasksRefused = describe("tasks_refused_total", "Tasks refused one by one, on streams and in batches.", "reason")
	callsRefused = describe("calls_refused_total", "Calls refused, those of Submit among them.", "code", "reason")

	failingWorkers = describe("failing_workers", "Workers whose latest tasks of a function have all failed.")
	workerFailing  = describe("worker_failing", "1 while a worker is failing for a function.", "worker_id", "function")

	ended     = describe("worker_sessions_ended_total", "Sessions of workers that have ended, by reason.", "reason")
	workers   = describe("workers", "Connected workers.")
	slots     = describe("slots", "Slots of workers that are not leaving.")
	freeSlots = describe("free_slots", "Of these, those without a task.")
	heldBytes = describe("held_bytes", "Bytes of all tasks that wait or run.")
	coldTasks = describe("cold_tasks", "Unfinished tasks that are only in the store.")
	draining  = describe("draining", "1 while the balancer is stopping, else 0.")
	storeUp   = describe("store_up", "1 while the store can be written to, else 0.")
	textPeers = describe("text_peers", "Addresses that are connected and speak the text protocol.", "kind")
	textTasks = describe("text_tasks_total", "Tasks that text clients submitted and that text workers answered.", "kind")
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
