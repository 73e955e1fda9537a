package problem

import "time"

// The kinds of poolRows.
const (
	Overloaded      Kind = "overloaded"
	TooManySlots    Kind = "too_many_slots"
	MaxWait         Kind = "max_wait"
	FunctionFailing Kind = "function_failing"
	WorkerFailing   Kind = "worker_failing"
	Unserved        Kind = "unserved"
	Timeouts        Kind = "timeouts"
	Refusing        Kind = "refusing"
	Denied          Kind = "denied"
	ServerDenies    Kind = "server_denies"
	ServerErrors    Kind = "server_errors"
)

// commonCauses names what can fail tasks at a healthy worker.
const commonCauses = "{{if .timed_out}}what the handler waits for, the timeout, and whether workers have too many slots" +
	"{{else}}the handler, the services that it uses, and the payloads{{end}}"

// poolRows declares the problems by which a function loses calls.
var poolRows = []Row{
	{
		Kind: Overloaded, Area: PoolsArea, Severity: Severe,
		Listed: "Calls [start too late](docs/guides/balancing.md#overload). The problem ends when the queue is " +
			"short and few calls time out, when you set the advised `max-wait`, or at most 5 minutes after the last " +
			"lost call. A slight overload comes in waves, and may not be listed between two of them.",
		Message: "function is overloaded: its calls start too late for their callers",
		Text: "{{.function}} is overloaded: its calls wait about {{.waited}}, and start too late for their callers" +
			"{{if .hung_up}}, who hang up before their timeout{{end}}",
		Remedy: "{{if .hung_up}}let callers send their timeout instead of only hanging up; {{end}}" +
			"add workers, or end the calls that would start too late",
		Limits: []string{"max-wait"},
	},
	{
		Kind: TooManySlots, Area: PoolsArea, Severity: Severe,
		Listed: "Calls [wait inside their workers](docs/guides/calls.md#set-the-slots). The problem ends " +
			"when only a few tasks run, or 15 s to 5 minutes after the last lost call, depending on the calls' " +
			"timeout.",
		Message: "function is overloaded: its calls wait inside workers that have too many slots",
		Text: "{{.function}} is overloaded: its calls wait inside workers that have too many slots. {{.worker_id}} has " +
			"{{.slots}}; a call takes {{.took_alone}} at an idle worker, and now {{.took_lately}}",
		Remedy: "set each worker's slots to what it really runs at once. By their run times, all together run about " +
			"{{.max_running}}, so until then keep the other calls at the balancer",
		Limits: []string{"max-running", "balance", "max-wait"},
	},
	{
		Kind: MaxWait, Area: PoolsArea, Severity: Severe,
		Listed: "A call has reached [`max-wait`](docs/guides/balancing.md#overload). The problem ends when no " +
			"call has done so for one `max-wait`, but for at least 15 s and at most 5 minutes.",
		Message: "calls have reached their function's max-wait, and were ended unstarted",
		Text:    "{{.function}}: calls reach the max-wait of {{.max_wait}}, and end unstarted",
		Remedy:  "if this lasts, add workers, or raise the limit that the calls wait for; also look for long tasks that hold the slots",
	},
	{
		Kind: FunctionFailing, Area: PoolsArea, Severity: Severe, LogAfter: 5 * time.Second, // or a worker is blamed
		Listed: "Five tasks in a row have [failed at a worker](docs/guides/balancing.md#broken-workers), and no " +
			"worker has succeeded since. Bad payloads or impatient callers can cause that too, unless the errors all " +
			"have [one key](docs/guides/balancing.md#broken-workers). Invalid requests, and failures with a " +
			"reason of the handler's own, don't count. The problem ends a minute after the last error.",
		Message: "function is failing: five tasks in a row ended with errors or timeouts",
		Text:    "{{.function}} is failing: five tasks in a row have failed, and no worker has succeeded since",
		Remedy:  "check " + commonCauses,
	},
	{
		Kind: WorkerFailing, Area: PoolsArea, Severity: Severe, Subject: "worker_id",
		Listed:  "A worker is [failing](docs/guides/balancing.md#broken-workers), and does not drain.",
		Message: "worker is failing: five errors or timeouts in a row", Recovered: "worker has recovered",
		Text:    "{{.subject}} is failing: five or more tasks of {{.function}} in a row, while other workers succeed",
		Remedy:  "see its log; if it is healthy, check " + commonCauses + ". Otherwise repair or drain it",
		Command: ofSubject("drain"),
	},
	{
		Kind: Unserved, Area: PoolsArea, Severity: Severe,
		Listed: "A function has lost a call, and is paused or has no worker that takes tasks. The route of a " +
			"service counts as having none if its workers are all at other balancers, since " +
			"[relayed calls](docs/guides/services.md#functions-and-streams) don't cross the link. " +
			"The problem names the worker that left last, and ends when the function is served again, or at most " +
			"5 minutes after the last lost call. Refused calls count only if the function has a limit, or is among " +
			"the last 1,000 names that workers have offered. The balancers of a store share these names, and keep " +
			"them across restarts. With a store in memory, give the function " +
			"[a limit](docs/guides/concurrency.md#setting-limits) to keep it known.",
		Message: "{{if .paused}}the function is paused{{else}}no worker offers the function{{end}}, so its calls are lost",
		Text:    "{{if .paused}}{{.function}} is paused{{else}}" + noWorker + "{{end}}, so its calls are lost" + lastWorker,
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
		Listed: "Over a fifth of the calls time out, and no other kind of this area explains that. The problem ends " +
			"after a series of calls without a timeout, or 15 s to 5 minutes after the last lost call, depending on " +
			"the calls' timeout.",
		Message: "over a fifth of the function's calls time out",
		Text:    "{{.function}}: over a fifth of its calls time out",
		Remedy:  "look for slow or stuck workers; if there are none, add workers, or give the calls a longer timeout",
	},
	{
		Kind: Refusing, Area: PoolsArea, Severity: Severe, Delay: 15 * time.Second, // a single burst is over by then
		Listed: "A limit of the function or a full queue has refused most calls of the last minute, and has gone on " +
			"refusing for 15 s.",
		Message: "a limit refuses most calls of the function",
		Text:    "{{.function}}: a limit has refused {{.refused}} of its {{.calls}} calls in the last minute",
		Remedy:  "send fewer calls, add workers, or raise the limit that the error names. To see the function's limits",
		Command: ofFunction("functions limits"),
	},
	{
		Kind: Denied, Area: PoolsArea, Severity: Severe, Delay: 5 * time.Second,
		Listed: "For 5 s, the function's [HTTP servers](docs/guides/http-servers.md) have answered many requests in " +
			"a row with 401 or 403. Denials of unknown credentials are excused for 5 minutes after an accepted " +
			"request. Any other status ends the problem, and so does a minute without requests.",
		Message: "the HTTP servers of the function deny every request",
		Text:    "{{.function}}: its servers have denied the last {{.count}} requests, the latest with status {{.status}}",
		Remedy: "check the key that the servers expect. They never get a caller's token for the balancer, " +
			"so give their own key to their workers, with --forward-token-file",
	},
	{
		Kind: ServerDenies, Area: PoolsArea, Severity: Severe, Subject: "worker_id",
		Listed: "One HTTP server has answered many requests in a row with 401 or 403, while other servers have " +
			"accepted the same credentials: the caller's principal, `Authorization`, `Cookie`, and the usual headers " +
			"for API keys. So a caller with a wrong key raises no alarm, and neither does a broken server whose " +
			"callers never reach another server, as with sessions. Denials that all have one `Reparto-Key` don't " +
			"count while the function has other keys. Any other status from that server ends the problem, and so " +
			"does a minute without its answers. Over a link, the balancer that took the requests lists the problem.",
		Message: "an HTTP server denies the callers that the other servers accept",
		Text: "{{.function}}: the server of {{.subject}} has denied its last {{.count}} requests, the latest with status " +
			"{{.status}}, while other servers accept the same callers",
		Remedy:  "give that server the same key as the others, and check the key that its worker sends. Otherwise drain it",
		Command: ofSubject("drain"),
	},
	{
		Kind: ServerErrors, Area: PoolsArea, Severity: Severe, Subject: "worker_id",
		LogAfter: 5 * time.Second, // by then a server may be named
		Listed: "Over a fifth of the answers of an HTTP server, or of all servers together, have a status from 500, " +
			"and neither `worker_failing` nor `function_failing` explains that. The problem names a worker only if " +
			"the other servers do far better. Errors that all have one `Reparto-Key` don't count while the function " +
			"has other keys. The problem ends after a few dozen answers without an error, or a minute after the last " +
			"error. Over a link, the balancer that took the requests lists the problem.",
		Message: "over a fifth of the answers of an HTTP server have a status from 500",
		Text: "{{.function}}: {{if .subject}}the server of {{.subject}} has failed {{.count}} of" +
			"{{else}}its servers have failed {{.count}} of{{end}} {{.requests}} recent requests, the latest with status " +
			"{{.status}}{{if .subject}}, while other servers do far better{{end}}",
		Remedy: "{{if .subject}}see the log of that server, and repair or drain it" +
			"{{else}}see the logs of the servers, and check the services that they use, and the requests{{end}}",
		Command: func(f *Fact) []string {
			if f.Subject == "" {
				return nil
			}
			return ofSubject("drain")(f)
		},
	},
}
