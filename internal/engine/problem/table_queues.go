package problem

import (
	"time"

	"reparto/internal/core/task"
)

// The kinds of queueRows.
const (
	NoWorker        Kind = "no_worker"
	Oversized       Kind = "oversized"
	SessionsWait    Kind = "sessions_wait"
	SlotsHeld       Kind = "slots_held"
	QueueGrowing    Kind = "queue_growing"
	Paused          Kind = "paused"
	LongWait        Kind = "long_wait"
	RelayedSettings Kind = "relayed_settings"
)

// queueRows declares the problems that make queued tasks wait.
var queueRows = []Row{
	{
		Kind: NoWorker, Area: QueuesArea, Severity: Severe, Delay: 30 * time.Second,
		Listed: "Queued tasks have had no worker for 30 s, neither here nor over the link. A paused worker counts " +
			"as none. The problem names the worker that left last. It is left out if the function has `unserved`.",
		Message: "tasks wait for a function that no worker offers",
		Text:    noWorker + lastWorker + waiting,
		Remedy:  bringWorker + "start a worker with a handler for exactly this name, or cancel the tasks{{end}}",
	},
	{
		Kind: Oversized, Area: QueuesArea, Severity: Severe, Delay: 30 * time.Second,
		Listed:  "A queued task has been too large for all workers for 30 s.",
		Message: "a task waits because no connected worker accepts a payload of its size",
		Text:    "the task {{.task_id}} of {{.function}} waits: it has {{.bytes}} bytes, and no worker accepts over {{.limit}}",
		Remedy:  task.RaiseWorkerLimit,
	},
	{
		Kind: SessionsWait, Area: QueuesArea, Severity: Severe, Subject: "worker_id", Delay: 30 * time.Second,
		Listed: "For 30 s, the requests of [sessions](docs/guides/http-servers.md#sessions) have waited for a " +
			"worker whose server is not ready, while the server of another worker is.",
		Message: "the requests of sessions wait for a server that is not ready",
		Text:    "{{.function}}: the server of {{.subject}} is not ready, and no other may answer its sessions" + waiting,
		Remedy:  "start that server again, or stop its worker, so that these callers get another server",
	},
	{
		Kind: SlotsHeld, Area: QueuesArea, Severity: Severe, Subject: "worker_id",
		Listed: "Requests wait for an HTTP server whose slots are all " +
			"[held by requests that stay open](docs/guides/http-servers.md#slots), such as WebSockets. The " +
			"problem ends when one of the open requests ends, or when no request waits.",
		Message: "requests wait, because requests that stay open hold all slots of a worker",
		Text: "{{.function}}: requests that stay open have held all slots of {{.subject}} for {{.held_for}}; " +
			"its slots: {{.slots}}" + waiting,
		Remedy: "raise that worker's --slots. Each WebSocket or event stream holds one slot, and an MCP client " +
			"needs three when a tool asks it a question",
	},
	{
		Kind: QueueGrowing, Area: QueuesArea, Severity: Severe, LogAfter: time.Minute,
		Listed: "A queue has kept growing for 30 s, and its tasks wait for some seconds. The problem ends when the " +
			"queue no longer grows. It is left out if the function has `unserved`, `overloaded`, `too_many_slots` or " +
			"`max_wait`.",
		Message: "the queue of the function keeps growing",
		Text:    "the queue of {{.function}} keeps growing, by {{.growth}} in half a minute" + waiting,
		Remedy:  "{{if .limited}}raise the limit that the tasks wait for{{else}}add workers{{end}}, or send fewer tasks",
	},
	{
		Kind: Paused, Area: QueuesArea, Severity: Minor, LogAfter: usualPause, Pause: time.Hour,
		Listed:  "A paused function has queued tasks, and does not have `unserved`.",
		Message: "tasks wait for a function that is paused",
		Text:    "{{.function}} is paused" + waiting,
		Remedy:  "when they should run, resume it",
		Command: ofFunction("resume"),
	},
	{
		Kind: LongWait, Area: QueuesArea, Severity: Minor, LogAfter: usualPause, Pause: time.Hour,
		Listed: "A task has been queued for 30 s, and no other kind explains that. If some function has held the " +
			"workers' slots for as long, the problem names that function.",
		Message: "tasks have waited long in their queue",
		Text: "{{if .limited}}{{.function}} is at a limit{{else}}the workers of {{.function}} are behind{{end}}" + waiting +
			"{{with .occupant}}; {{.}} holds their slots, one for {{$.occupied_for}}{{end}}",
		Remedy: "if that is too long, {{if .limited}}raise the limit{{else}}add workers{{end}}",
	},
	{
		Kind: RelayedSettings, Area: QueuesArea, Severity: Minor, Scope: Shared, Pause: time.Hour,
		Listed: "A gRPC method is paused or has limits, but its calls are " +
			"[relayed](docs/guides/services.md#functions-and-streams), and so get the settings of its route.",
		Message: "the pause or limits of a gRPC method have no effect, since its calls go to the route of its service",
		Text: "{{if .paused}}the pause of {{.function}} has{{else}}the limits of {{.function}} have{{end}} no effect, " +
			"since its calls go to the route {{.route}}",
		Remedy: "{{if .paused}}pause{{else}}limit{{end}} the route instead. If the method is unary, turn on its " +
			"server's reflection, and restart the worker",
	},
}
