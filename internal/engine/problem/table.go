package problem

import (
	"time"

	"reparto/internal/core/task"
	"reparto/internal/text/shell"
	"reparto/internal/wire/remedy"
)

// The kinds. docs/reference/problems.md says when each begins and ends.
const (
	StoreFails     Kind = "store_fails"
	Stopping       Kind = "stopping"
	Starved        Kind = "starved"
	CutOff         Kind = "cut_off"
	Unadopted      Kind = "unadopted"
	LinkFails      Kind = "link_fails"
	PeerSilent     Kind = "peer_silent"
	BalancerSilent Kind = "balancer_silent"
	Stranded       Kind = "stranded"
	NoWorkersHere  Kind = "no_workers_here"

	Adoption      Kind = "adoption"
	Memory        Kind = "memory"
	Backlog       Kind = "backlog"
	Home          Kind = "home"
	Payloads      Kind = "payloads"
	Dependencies  Kind = "dependencies"
	Mail          Kind = "mail"
	Runs          Kind = "runs"
	Relatives     Kind = "relatives"
	Link          Kind = "link"
	Isolation     Kind = "isolation"
	Restarts      Kind = "restarts"
	Notifications Kind = "notifications"
	Outbox        Kind = "outbox"
	DistantRows   Kind = "distant-rows"

	Overloaded      Kind = "overloaded"
	TooManySlots    Kind = "too_many_slots"
	MaxWait         Kind = "max_wait"
	FunctionFailing Kind = "function_failing"
	WorkerFailing   Kind = "worker_failing"
	Unserved        Kind = "unserved"
	Timeouts        Kind = "timeouts"
	Refusing        Kind = "refusing"
	Denied          Kind = "denied"

	NoWorker        Kind = "no_worker"
	Oversized       Kind = "oversized"
	SessionsWait    Kind = "sessions_wait"
	SlotsHeld       Kind = "slots_held"
	QueueGrowing    Kind = "queue_growing"
	Paused          Kind = "paused"
	LongWait        Kind = "long_wait"
	RelayedSettings Kind = "relayed_settings"

	HungHandlers     Kind = "hung_handlers"
	WorkerLost       Kind = "worker_lost"
	CleanUpFailed    Kind = "clean_up_failed"
	TasksFailed      Kind = "tasks_failed"
	KeptFailure      Kind = "kept_failure"
	Retrying         Kind = "retrying"
	ScheduleFailing  Kind = "schedule_failing"
	ScheduleSkipping Kind = "schedule_skipping"
	ForeignObjects   Kind = "foreign_objects"
)

// HungCure says what to do about a handler that has not returned.
const HungCure = "if it hangs, restart its worker; then make the handler return when it is cancelled, " +
	"run it in a process, or give it the option to retry while running"

// KeptCure says how a deploy makes the next attempt call a step whose failure is kept.
const KeptCure = "deploy the step with the option RepeatFailure in Go, decision=False in Python " +
	"or decision: false in TypeScript, so that the next attempt calls it"

const (
	// reminder is the LogAfter of a kind whose cause gets a log line where it happens.
	reminder = usualPause

	repairStore = "repair the store; the balancer tries again by itself"
	// commonCauses names what can fail tasks at a healthy worker.
	commonCauses = "{{if .timed_out}}what the handler waits for, the timeout, and whether workers have too many slots" +
		"{{else}}the handler, the services that it uses, and the payloads{{end}}"
	// noWorker says why no worker takes the tasks of a function. bringWorker is the remedy, up to its last {{else}}.
	noWorker = "{{if .workers_paused}}the workers of {{.function}} have paused" +
		"{{else if .lacks_relay}}no worker at this balancer takes the streams of {{.function}}" +
		"{{else}}no worker offers {{.function}}{{end}}"
	bringWorker = "{{if .workers_paused}}see in their logs why their servers are not ready" +
		"{{else if .lacks_relay}}connect a worker that serves streams to each balancer, since streams don't cross the link" +
		"{{else if .server}}start a worker with --forward {{.server}}=URL{{else}}"
	waiting = "; tasks that wait: {{.count}}, the oldest for {{.waited}}"
)

func ofFunction(name string) func(*Fact) []string {
	return func(f *Fact) []string { return shell.Arguments(name, []string{f.Function}) }
}

func ofSubject(name string) func(*Fact) []string {
	return func(f *Fact) []string { return shell.Arguments(name, []string{f.Subject}) }
}

// Table declares all kinds, in the order in which problems are listed. It must not be modified.
var Table = []Row{
	// The balancer and its neighbours.
	{
		Kind: StoreFails, Area: HealthArea, Severity: Severe, LogAfter: reminder,
		Message: "the store still takes no new tasks",
		Text:    "the store fails, so no tasks can be enqueued: {{.error}}",
		Remedy:  "free disk space, repair the disk, or start the database; the balancer tries again by itself",
	},
	{
		Kind: Stopping, Area: HealthArea, Severity: Minor, LogAfter: reminder,
		Message: "the balancer is still stopping",
		Text:    "the balancer is stopping and accepts no new tasks",
		Remedy:  "wait for its successor, or start one",
	},
	{
		Kind: Starved, Area: HealthArea, Severity: Severe,
		Message: "the balancer's beats come late beside many running handlers, so jobs may run twice",
		Text:    "the balancer's beats come {{.late}} late beside {{.handlers}} running handlers, so jobs may run twice",
		Remedy:  "if they compute, lower worker.Options.Slots",
	},
	{
		Kind: CutOff, Area: ClusterArea, Severity: Severe, LogAfter: reminder,
		Message: "the balancer is still cut off from the store",
		Text:    "the balancer has lost the store: others may have continued the tasks that it still counts",
		Remedy:  "repair the database, or the way to it",
	},
	{
		Kind: Unadopted, Area: ClusterArea, Severity: Severe, Scope: SeenByAll, Delay: 15 * time.Second,
		Message: "tasks wait for a balancer to adopt them",
		Text:    "tasks that wait for a balancer to adopt them: {{.count}}",
		Remedy:  "see the logs of the balancers, or start another one",
	},
	{
		Kind: LinkFails, Area: ClusterArea, Severity: Severe, LogAfter: reminder,
		Message: "still no tasks are exchanged with other balancers",
		Text:    "no tasks are exchanged with other balancers: {{.error}}",
		Remedy:  "on the balancer's machine, run reparto doctor with --rabbitmq URL, or with --database URL for a link through the store",
	},
	{
		Kind: PeerSilent, Area: ClusterArea, Severity: Severe, Subject: "balancer", LogAfter: reminder,
		Message: "another balancer does not answer through the link",
		Text:    "the balancer {{.subject}} does not answer through the link",
		Remedy:  "see the log of that balancer",
	},
	{
		Kind: BalancerSilent, Area: WorkersArea, Severity: Severe, Scope: SeenByAll, Subject: "balancer", LogAfter: reminder,
		Message: "another balancer does not answer through the database",
		Text:    "the balancer {{.subject}} does not answer through the database",
		Remedy:  "see the log of that balancer, and of this one",
	},
	{
		Kind: Stranded, Area: WorkersArea, Severity: Severe, Delay: 35 * time.Second,
		Message: "tasks at this balancer find no worker: their workers are at other balancers, and there is no link",
		Text:    "tasks of {{.function}} find no worker: their workers are at other balancers, and there is no link" + waiting,
		Remedy:  remedy.ReachWorkers,
	},
	{
		Kind: NoWorkersHere, Area: WorkersArea, Severity: Minor, Delay: 35 * time.Second, Pause: time.Hour,
		Message: "all workers are at other balancers, and there is no link",
		Text:    "all workers are at other balancers, and there is no link, so tasks that arrive here find no worker",
		Remedy:  remedy.ReachWorkers,
	},

	// Stalls: the balancer itself can't make progress.
	{
		Kind: Adoption, Area: StalledArea, Severity: Severe, Subject: "journal", LogAfter: reminder,
		Message: "the tasks of another balancer still can't be adopted",
		Text:    "the tasks of journal {{.subject}} can't be adopted: {{.error}}",
		Remedy:  "{{if .shared_id}}wait for the submitted tasks, or end their calls{{else}}" + repairStore + "{{end}}",
	},
	{
		Kind: Memory, Area: StalledArea, Severity: Severe,
		Message: "tasks wait for memory",
		Text: "{{if .function}}tasks of function {{.function}} wait, because the steps of its running ones fill the memory" +
			"{{else if .error}}the tasks of balancer {{.balancer}} can't be read for adoption: {{.error}}" +
			"{{else}}the tasks of balancer {{.balancer}} wait for adoption: those that can't become cold need " +
			"{{.needed_mib}} MiB, and this balancer lacks {{.missing_mib}} MiB for them{{end}}",
		Remedy: "{{if .function}}raise --memory, or wait until these have ended{{else if .error}}" + repairStore +
			"{{else}}start that balancer again, or another one with as much --memory{{end}}",
	},
	{
		Kind: Backlog, Area: StalledArea, Severity: Severe, LogAfter: reminder,
		Message: "waiting tasks still can't be read from the store",
		Text:    "waiting tasks can't be read from the store: {{.error}}",
		Remedy:  repairStore,
	},
	{
		Kind: Home, Area: StalledArea, Severity: Severe,
		Message: "the home of a function accepts no tasks",
		Text: `the home of function {{.function}} {{if eq .state "unheld"}}is held by no balancer` +
			`{{else if eq .state "loading"}}is still being loaded{{else}}is at balancer {{.balancer}}, which ` +
			`{{if eq .state "unrenewed"}}does not renew it{{else}}has not answered{{end}}{{end}}`,
		Remedy: `{{if eq .state "unheld"}}see the log; a balancer takes it unless it is stopping or can't write to the store` +
			`{{else if eq .state "loading"}}wait for the adoption` +
			`{{else if eq .state "unrenewed"}}restart that balancer, or wait until another one adopts its tasks after --lease` +
			`{{else}}see the log of that balancer{{end}}`,
	},
	{
		Kind: Payloads, Area: StalledArea, Severity: Severe, Delay: time.Second, LogAfter: reminder,
		Message: "payloads or inputs still can't be read",
		Text:    "payloads or inputs of function {{.function}} can't be read: {{.error}}",
		Remedy: "{{if .in_blob_store}}check the blob store and --blobs; the balancer tries again by itself{{else}}" +
			repairStore + "{{end}}",
	},
	{
		Kind: Dependencies, Area: StalledArea, Severity: Severe, Delay: time.Second, LogAfter: reminder,
		Message: "the dependencies of waiting tasks still can't be read",
		Text:    "the dependencies of waiting tasks can't be read: {{.error}}",
		Remedy:  repairStore,
	},
	{
		Kind: Mail, Area: StalledArea, Severity: Severe, Delay: 500 * time.Millisecond,
		Message: "the messages of other balancers can't be read",
		Text:    "the messages of other balancers can't be read: {{.error}}",
		Remedy:  repairStore,
	},
	{
		Kind: Runs, Area: StalledArea, Severity: Severe,
		Message: "runs back off, because their steps or children are refused",
		Text:    "runs of function {{.function}} back off, because their steps or children are refused: {{.error}}",
		Remedy:  "raise that limit, or wait until other tasks have ended",
	},
	{
		Kind: Relatives, Area: StalledArea, Severity: Severe, Delay: 5 * time.Second,
		Message: "parents, children or clean-ups can't learn that their relatives have ended",
		Text:    "parents, children or clean-ups can't learn that their relatives have ended: {{.error}}",
		Remedy:  "repair the store, or start the balancer that is missing; this one tries again by itself",
	},
	{
		Kind: Link, Area: StalledArea, Severity: Severe, Subject: "balancers", Delay: 30 * time.Second,
		Message: "balancers on this database are not on its link, so their tasks reach no worker of the others",
		Text:    "balancers on this database are not on its link, so their tasks reach no worker of the others: {{.subject}}",
		Remedy:  remedy.LinkAll,
	},
	{
		Kind: Isolation, Area: StalledArea, Severity: Severe,
		Message: "tasks wait in isolation after crashes",
		Text: "tasks of function {{.function}} wait in isolation: their processes were lost several times, " +
			"so they start one at a time, to show whether one of them is the cause",
		Remedy: "wait; if no task is the cause, stop your processes by SIGTERM, and let their workers drain",
	},
	{
		Kind: Restarts, Area: StalledArea, Severity: Severe,
		Message: "this balancer keeps restarting",
		Text:    "this balancer keeps restarting, and after each start its running tasks wait for their workers again",
		Remedy:  "find out why its process ends, or start another one, which will take the tasks over",
	},
	{
		Kind: Notifications, Area: NotificationsArea, Severity: Severe, Scope: Shared,
		Message: "PostgreSQL's queue of notifications is filling up, because a listener is stuck",
		Text: "PostgreSQL's queue of notifications is {{.percent}}% full, because a listener is stuck; at 100%, " +
			"balancers can't pass on tasks or change settings{{with .suspects}}; the listener may be {{.}}{{end}}",
		Remedy: remedy.EndStuckListener,
	},
	{
		Kind: Outbox, Area: OutboxArea, Severity: Severe, Scope: Shared,
		Message: `{{if eq .state "unrelayed"}}rows wait in the outbox, and no relay moves them{{else}}rows stay in the outbox{{end}}`,
		Text: `{{if eq .state "unrelayed"}}rows wait in the outbox, and no relay moves them: the oldest, for the task {{.task_id}}, since {{.since}}` +
			`{{else if eq .state "locked"}}session {{.session}} of the user {{.user}} locks the outbox` +
			`{{else if eq .state "refused"}}{{if .signal}}the signal {{printf "%q" .signal}} for {{.task_id}}` +
			`{{else}}the task {{.task_id}} of {{.function}}{{end}} was refused, and stays in the outbox: {{.error}}` +
			`{{else if eq .state "more_refused"}}further refused rows in the outbox: {{.count}}` +
			`{{else if eq .state "late"}}rows that wait in the outbox: {{.count}}, the oldest since {{.since}}; ` +
			`{{or .error "no relay keeps up with them"}}` +
			`{{else}}the relay of the outbox fails: {{.error}}{{end}}`,
		Remedy: `{{if eq .state "unrelayed"}}start the balancer as "reparto-balancer --outbox"; if another process is the relay, see its log` +
			`{{else if eq .state "locked"}}let its transaction finish, or end it with SELECT pg_terminate_backend({{.session}})` +
			`{{else if eq .state "refused"}}remove the cause and run "reparto-outbox retry --from URL ID", ` +
			`or delete the row with "reparto-outbox discard --from URL ID"` +
			`{{else if eq .state "more_refused"}}list them with "reparto-outbox status URL"` +
			`{{else if eq .state "late"}}check that a relay runs, such as your application or "reparto-balancer --outbox", ` +
			`and remove the cause that it logs; the rows then follow by themselves` +
			`{{else}}remove that cause; the rows wait, and the relay tries again by itself{{end}}`,
	},
	{
		Kind: DistantRows, Area: OutboxArea, Severity: Harmless, Scope: Shared, Pause: 24 * time.Hour,
		Message: "rows wait in the outbox because their time is too far ahead",
		Text:    "rows that wait in the outbox because their time is too far ahead: {{.count}}",
		Remedy:  `none is needed, since they arrive before their time; "reparto-outbox discard --from URL ID" withdraws one`,
	},

	// Pools: a function loses calls.
	{
		Kind: Overloaded, Area: PoolsArea, Severity: Severe,
		Message: "function is overloaded: its calls start too late for their callers",
		Text: "{{.function}} is overloaded: its calls wait about {{.waited}}, and start too late for their callers" +
			"{{if .hung_up}}, who hang up before their timeout{{end}}",
		Remedy: "{{if .hung_up}}let callers send their timeout instead of only hanging up; {{end}}" +
			"add workers, or end the calls that would start too late",
		Limits: []string{"max-wait"},
	},
	{
		Kind: TooManySlots, Area: PoolsArea, Severity: Severe,
		Message: "function is overloaded: its calls wait inside workers that have too many slots",
		Text: "{{.function}} is overloaded: its calls wait inside workers that have too many slots. {{.worker_id}} has " +
			"{{.slots}}; a call takes {{.took_alone}} at an idle worker, and now {{.took_lately}}",
		Remedy: "set each worker's slots to what it really runs at once. By their run times, all together run about " +
			"{{.max_running}}, so until then keep the other calls at the balancer",
		Limits: []string{"max-running", "balance", "max-wait"},
	},
	{
		Kind: MaxWait, Area: PoolsArea, Severity: Severe,
		Message: "calls have reached their function's max-wait, and were ended unstarted",
		Text:    "{{.function}}: calls reach the max-wait of {{.max_wait}}, and end unstarted",
		Remedy:  "if this lasts, add workers, or raise the limit that the calls wait for; also look for long tasks that hold the slots",
	},
	{
		Kind: FunctionFailing, Area: PoolsArea, Severity: Severe, LogAfter: 5 * time.Second, // or a worker is blamed
		Message: "function is failing: five tasks in a row ended with errors or timeouts",
		Text:    "{{.function}} is failing: five tasks in a row have failed, and no worker has succeeded since",
		Remedy:  "check " + commonCauses,
	},
	{
		Kind: WorkerFailing, Area: PoolsArea, Severity: Severe, Subject: "worker_id",
		Message: "worker is failing: five errors or timeouts in a row", Recovered: "worker has recovered",
		Text:    "{{.subject}} is failing: five or more tasks of {{.function}} in a row, while other workers succeed",
		Remedy:  "see its log; if it is healthy, check " + commonCauses + ". Otherwise repair or drain it",
		Command: ofSubject("drain"),
	},
	{
		Kind: Unserved, Area: PoolsArea, Severity: Severe,
		Message: "{{if .paused}}the function is paused{{else}}no worker offers the function{{end}}, so its calls are lost",
		Text:    "{{if .paused}}{{.function}} is paused{{else}}" + noWorker + "{{end}}, so its calls are lost",
		Remedy: "{{if .paused}}resume it{{else}}" + bringWorker +
			"start a worker that offers it, or see why its workers have left{{end}}{{end}}",
		Command: func(f *Fact) []string {
			if f.Detail("paused") == true {
				return ofFunction("resume")(f)
			}
			return nil
		},
	},
	{
		Kind: Timeouts, Area: PoolsArea, Severity: Severe, LogAfter: time.Minute, // by then a cause may have shown
		Message: "over a fifth of the function's calls time out",
		Text:    "{{.function}}: over a fifth of its calls time out",
		Remedy:  "look for slow or stuck workers; if there are none, add workers, or give the calls a longer timeout",
	},
	{
		Kind: Refusing, Area: PoolsArea, Severity: Severe, Delay: 15 * time.Second, // a single burst is over by then
		Message: "a limit refuses most calls of the function",
		Text:    "{{.function}}: a limit has refused {{.refused}} of its {{.calls}} calls in the last minute",
		Remedy:  "send fewer calls, add workers, or raise the limit that the error names. To see the function's limits",
		Command: ofFunction("functions limits"),
	},
	{
		Kind: Denied, Area: PoolsArea, Severity: Severe, Delay: 5 * time.Second,
		Message: "the HTTP servers of the function deny every request",
		Text:    "{{.function}}: its servers have denied the last {{.count}} requests, the latest with status {{.status}}",
		Remedy: "check the key that the servers expect. They never get a caller's token for the balancer, " +
			"so give their own key to their workers, with --forward-token-file",
	},

	// Queues.
	{
		Kind: NoWorker, Area: QueuesArea, Severity: Severe, Delay: 30 * time.Second,
		Message: "tasks wait for a function that no worker offers",
		Text:    noWorker + waiting,
		Remedy:  bringWorker + "start a worker with a handler for exactly this name, or cancel the tasks{{end}}",
	},
	{
		Kind: Oversized, Area: QueuesArea, Severity: Severe, Delay: 30 * time.Second,
		Message: "a task waits because no connected worker accepts a payload of its size",
		Text:    "the task {{.task_id}} of {{.function}} waits: it has {{.bytes}} bytes, and no worker accepts over {{.limit}}",
		Remedy:  task.RaiseWorkerLimit,
	},
	{
		Kind: SessionsWait, Area: QueuesArea, Severity: Severe, Subject: "worker_id", Delay: 30 * time.Second,
		Message: "the requests of sessions wait for a server that is not ready",
		Text:    "{{.function}}: the server of {{.subject}} is not ready, and no other may answer its sessions" + waiting,
		Remedy:  "start that server again, or stop its worker, so that these callers get another server",
	},
	{
		Kind: SlotsHeld, Area: QueuesArea, Severity: Severe, Subject: "worker_id",
		Message: "requests wait, because requests that stay open hold all slots of a worker",
		Text: "{{.function}}: requests that stay open have held all slots of {{.subject}} for {{.held_for}}; " +
			"its slots: {{.slots}}" + waiting,
		Remedy: "raise that worker's --slots. Each WebSocket or event stream holds one slot, and an MCP client " +
			"needs three when a tool asks it a question",
	},
	{
		Kind: QueueGrowing, Area: QueuesArea, Severity: Severe, LogAfter: time.Minute,
		Message: "the queue of the function keeps growing",
		Text:    "the queue of {{.function}} keeps growing, by {{.growth}} in half a minute" + waiting,
		Remedy:  "{{if .limited}}raise the limit that the tasks wait for{{else}}add workers{{end}}, or send fewer tasks",
	},
	{
		Kind: Paused, Area: QueuesArea, Severity: Minor, LogAfter: usualPause, Pause: time.Hour,
		Message: "tasks wait for a function that is paused",
		Text:    "{{.function}} is paused" + waiting,
		Remedy:  "when they should run, resume it",
		Command: ofFunction("resume"),
	},
	{
		Kind: LongWait, Area: QueuesArea, Severity: Minor, LogAfter: usualPause, Pause: time.Hour,
		Message: "tasks have waited long in their queue",
		Text: "{{if .limited}}{{.function}} is at a limit{{else}}the workers of {{.function}} are behind{{end}}" + waiting +
			"{{with .occupant}}; {{.}} holds their slots, one for {{$.occupied_for}}{{end}}",
		Remedy: "if that is too long, {{if .limited}}raise the limit{{else}}add workers{{end}}",
	},
	{
		Kind: RelayedSettings, Area: QueuesArea, Severity: Minor, Scope: Shared, Pause: time.Hour,
		Message: "the pause or limits of a gRPC method have no effect, since its calls go to the route of its service",
		Text: "{{if .paused}}the pause of {{.function}} has{{else}}the limits of {{.function}} have{{end}} no effect, " +
			"since its calls go to the route {{.route}}",
		Remedy: "{{if .paused}}pause{{else}}limit{{end}} the route instead. If the method is unary, turn on its " +
			"server's reflection, and restart the worker",
	},

	// Workers.
	{
		Kind: HungHandlers, Area: StuckWorkersArea, Severity: Severe, Subject: "worker_id", Delay: 5 * time.Second,
		Message: "{{if .task_id}}a handler has not returned after its time ran out, and its task waits for it" +
			"{{else}}handlers have not returned after their attempts ended, and hold slots{{end}}",
		Text: "{{.subject}}: hung handlers hold {{.count}} of {{.slots}} slots{{with .function}} ({{.}}){{end}}" +
			"{{with .task_id}}, and the task {{.}} waits for one{{end}}",
		Remedy: HungCure,
	},
	{
		Kind: WorkerLost, Area: LostWorkersArea, Severity: Severe, Scope: Shared, Subject: "worker_id", LogAfter: time.Minute,
		Pause:   time.Hour,
		Message: "a worker is lost again and again",
		Text: "{{.subject}} from {{.host}} keeps dying: lost {{.count}} times in the last hour, last {{.ago}} ago (" +
			`{{if eq .reason "broken"}}its connection broke{{else if eq .reason "silent"}}it sent no heartbeat` +
			`{{else if eq .reason "not_reading"}}it stopped reading{{else}}another worker took its id{{end}})`,
		Remedy: "see the log and the memory limit of this worker, the timeouts of proxies, and whether two workers have one id",
	},

	// What the store has.
	{
		Kind: CleanUpFailed, Area: TasksArea, Severity: Severe, Scope: SeenByAll, Subject: "task_id", LogAfter: reminder,
		Pause:   time.Hour,
		Message: "a clean-up has failed, so the work of its run may not be undone",
		Text:    "the clean-up {{.name}} of task {{.parent_id}} has failed, so that task's work may not be undone",
		Remedy:  "undo it by hand, or remove the cause and retry the clean-up. To see the cause",
		Command: ofSubject("explain"),
	},
	{
		Kind: TasksFailed, Area: TasksArea, Severity: Severe, Scope: SeenByAll, LogAfter: reminder, Pause: time.Hour,
		Message: "tasks that have failed or expired wait for a retry",
		Text: `{{.function}}: {{with .failed}}{{.}} failed task{{if ne . "1"}}s{{end}}{{end}}{{if and .failed .expired}}, {{end}}` +
			`{{with .expired}}{{.}} expired task{{if ne . "1"}}s{{end}}{{end}} in the last hour` +
			"{{with .children}}. Child tasks among them, which count with their runs: {{.}}{{end}}",
		Remedy: "remove the cause, and then retry or delete them. To list them",
		Command: func(f *Fact) []string {
			state := "failed"
			if f.Detail("failed") == nil {
				state = "expired"
			}
			return shell.Arguments("list", nil, "--function", f.Function, "--state", state)
		},
	},
	{
		Kind: KeptFailure, Area: TasksArea, Severity: Minor, Scope: SeenByAll, Subject: "step", Pause: time.Hour,
		Message: "tasks retry or snooze, and only replay the kept failure of a step",
		Text: "{{.function}}: tasks such as {{.task_id}} retry or snooze, and only replay the kept failure of " +
			"{{.subject}}, which is not called again",
		Remedy: "if nothing else has done the step's work, " + KeptCure +
			"; or cancel each task, and retry it with --repeat and the step's name. To see the commands",
		Command: func(f *Fact) []string {
			id, _ := f.Detail("task_id").(string)
			return shell.Arguments("explain", []string{id})
		},
	},
	{
		Kind: Retrying, Area: TasksArea, Severity: Minor, Scope: SeenByAll, LogAfter: usualPause, Pause: time.Hour,
		Message: "tasks wait for another attempt",
		Text:    "{{.function}}: tasks that wait for another try after a failure: {{.count}}",
		Remedy:  "if the error does not pass by itself, remove its cause",
	},
	{
		Kind: ScheduleFailing, Area: SchedulesArea, Severity: Severe, Scope: SeenByAll, Subject: "schedule",
		LogAfter: reminder, Pause: time.Hour,
		Message: "a schedule is blocked, or its last run has failed",
		Text: "{{.subject}}: {{with .blocked}}blocked ({{.}}){{end}}{{if and .blocked .failures}}; {{end}}" +
			`{{with .failures}}the last {{if eq . "1"}}run{{else}}{{.}} runs{{end}} failed{{end}}` +
			"{{if .paused}}; paused by failures{{end}}",
		Remedy:  "remove the cause{{if .paused}}, and resume the schedule{{end}}. To see its runs",
		Command: ofSubject("schedule get"),
	},
	{
		Kind: ScheduleSkipping, Area: SchedulesArea, Severity: Minor, Scope: SeenByAll, Subject: "schedule", Pause: time.Hour,
		Message: "a schedule has skipped runs",
		Text: `{{.subject}}: {{.count}} run{{if ne .count "1"}}s{{end}} skipped ({{if .error}}{{.error}}` +
			`{{else if eq .reason "overlap"}}an earlier run had not ended{{else if eq .reason "late"}}the time was missed` +
			"{{else}}the task was refused{{end}})",
		Remedy:  "if these runs matter, change the schedule's overlap or catch-up. To see its runs",
		Command: ofSubject("schedule get"),
	},
	{
		Kind: ForeignObjects, Area: BlobsArea, Severity: Minor, Scope: SeenByAll, Pause: 24 * time.Hour,
		Message: "the blob store has objects of another store, which this balancer never deletes",
		Text:    "the blob store has objects of another store, which this balancer never deletes: {{.count}}, with {{.bytes}} bytes",
		Remedy:  "if another store still uses the blob store, leave them. Otherwise, as after a restore, delete them",
		Command: func(*Fact) []string { return shell.Arguments("blobs gc", nil, "--foreign") },
	},
}
