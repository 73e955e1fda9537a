package problem

import (
	"time"

	"reparto/internal/wire/remedy"
)

// The kinds of stallRows.
const (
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
)

const repairStore = "repair the store; the balancer tries again by itself"

// stallRows declares the stalls: the balancer itself can't make progress.
var stallRows = []Row{
	{
		Kind: Adoption, Area: StalledArea, Severity: Severe, Subject: "journal", LogAfter: reminder,
		Listed:  "An adopted node journal can't be loaded.",
		Message: "the tasks of another balancer still can't be adopted",
		Text:    "the tasks of journal {{.subject}} can't be adopted: {{.error}}",
		Remedy:  "{{if .shared_id}}wait for the submitted tasks, or end their calls{{else}}" + repairStore + "{{end}}",
	},
	{
		Kind: Memory, Area: StalledArea, Severity: Severe,
		Listed: "A node journal, or the further attempts of a function, wait for " +
			"[memory](docs/operate/sizing.md#when-memory-is-full).",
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
		Listed:  "Cold tasks can't be read.",
		Message: "waiting tasks still can't be read from the store",
		Text:    "waiting tasks can't be read from the store: {{.error}}",
		Remedy:  repairStore,
	},
	{
		Kind: Home, Area: StalledArea, Severity: Severe,
		Listed: "The [home](docs/operate/cluster.md#functions-with-a-home) of a function is missing, " +
			"or does not answer.",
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
		Listed:  "Payloads or inputs of tasks can't be read.",
		Message: "payloads or inputs still can't be read",
		Text:    "payloads or inputs of function {{.function}} can't be read: {{.error}}",
		Remedy: "{{if .in_blob_store}}check the blob store and --blobs; the balancer tries again by itself{{else}}" +
			repairStore + "{{end}}",
	},
	{
		Kind: Dependencies, Area: StalledArea, Severity: Severe, Delay: time.Second, LogAfter: reminder,
		Listed:  "The tasks that other tasks wait for can't be read.",
		Message: "the dependencies of waiting tasks still can't be read",
		Text:    "the dependencies of waiting tasks can't be read: {{.error}}",
		Remedy:  repairStore,
	},
	{
		Kind: Mail, Area: StalledArea, Severity: Severe, Delay: 500 * time.Millisecond,
		Listed:  "The messages of other balancers can't be read.",
		Message: "the messages of other balancers can't be read",
		Text:    "the messages of other balancers can't be read: {{.error}}",
		Remedy:  repairStore,
	},
	{
		Kind: Runs, Area: StalledArea, Severity: Severe,
		Listed:  "Runs back off, because there is no room for their steps or children.",
		Message: "runs back off, because their steps or children are refused",
		Text:    "runs of function {{.function}} back off, because their steps or children are refused: {{.error}}",
		Remedy:  "raise that limit, or wait until other tasks have ended",
	},
	{
		Kind: Relatives, Area: StalledArea, Severity: Severe, Delay: 5 * time.Second,
		Listed:  "Dormant tasks can't be alerted to the end of a parent or child.",
		Message: "parents, children or clean-ups can't learn that their relatives have ended",
		Text:    "parents, children or clean-ups can't learn that their relatives have ended: {{.error}}",
		Remedy:  "repair the store, or start the balancer that is missing; this one tries again by itself",
	},
	{
		Kind: Link, Area: StalledArea, Severity: Severe, Subject: "balancers", Delay: 30 * time.Second,
		Listed:  "A balancer has shared the store for 30 s, and is not on the store's link.",
		Message: "balancers on this database are not on its link, so their tasks reach no worker of the others",
		Text:    "balancers on this database are not on its link, so their tasks reach no worker of the others: {{.subject}}",
		Remedy:  remedy.LinkAll,
	},
	{
		Kind: Isolation, Area: StalledArea, Severity: Severe,
		Listed:  "Tasks that may have caused crashes start one at a time.",
		Message: "tasks wait in isolation after crashes",
		Text: "tasks of function {{.function}} wait in isolation: their processes were lost several times, " +
			"so they start one at a time, to show whether one of them is the cause",
		Remedy: "wait; if no task is the cause, stop your processes by SIGTERM, and let their workers drain",
	},
	{
		Kind: Restarts, Area: StalledArea, Severity: Severe,
		Listed:  "The balancer keeps restarting before its workers have claimed their tasks.",
		Message: "this balancer keeps restarting",
		Text:    "this balancer keeps restarting, and after each start its running tasks wait for their workers again",
		Remedy:  "find out why its process ends, or start another one, which will take the tasks over",
	},
	{
		Kind: Notifications, Area: NotificationsArea, Severity: Severe, Scope: Shared,
		Listed:  "A stuck listener has filled 1% of PostgreSQL's queue of notifications.",
		Message: "PostgreSQL's queue of notifications is filling up, because a listener is stuck",
		Text: "PostgreSQL's queue of notifications is {{.percent}}% full, because a listener is stuck; at 100%, " +
			"balancers can't pass on tasks or change settings{{with .suspects}}; the listener may be {{.}}{{end}}",
		Remedy: remedy.EndStuckListener,
	},
	{
		Kind: Outbox, Area: OutboxArea, Severity: Severe, Scope: Shared,
		Listed: "A row is refused or has waited for 10 s, a session locks the outbox, or the relay fails. A " +
			"balancer without `--outbox` lists only a row that has waited for 10 s while no other relay moves any.",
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
		Listed:  "Rows wait in the outbox, because their time is far ahead.",
		Message: "rows wait in the outbox because their time is too far ahead",
		Text:    "rows that wait in the outbox because their time is too far ahead: {{.count}}",
		Remedy:  `none is needed, since they arrive before their time; "reparto-outbox discard --from URL ID" withdraws one`,
	},
}
