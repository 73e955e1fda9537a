package problem

import "time"

// The kinds of workerRows.
const (
	HungHandlers Kind = "hung_handlers"
	WorkerLost   Kind = "worker_lost"
)

// HungCure says what to do about a handler that has not returned.
const HungCure = "if it hangs, restart its worker; then make the handler return when it is cancelled, " +
	"run it in a process, or give it the option to retry while running"

// workerRows declares the problems of single workers.
var workerRows = []Row{
	{
		Kind: HungHandlers, Area: StuckWorkersArea, Severity: Severe, Subject: "worker_id", Delay: 5 * time.Second,
		Listed: "A handler has not returned 5 s after it was asked to stop. The problem names a task that waits for " +
			"that handler.",
		Message: "{{if .task_id}}a handler has not returned after its time ran out, and its task waits for it" +
			"{{else}}handlers have not returned after their attempts ended, and hold slots{{end}}",
		Text: "{{.subject}}: hung handlers hold {{.count}} of {{.slots}} slots{{with .function}} ({{.}}){{end}}" +
			"{{with .task_id}}, and the task {{.}} waits for one{{end}}",
		Remedy: HungCure,
	},
	{
		Kind: WorkerLost, Area: LostWorkersArea, Severity: Severe, Scope: Shared, Subject: "worker_id", LogAfter: time.Minute,
		Pause: time.Hour,
		Listed: "A worker was lost three times in the last hour. Successive workers with the same host and " +
			"functions count as one.",
		Message: "a worker is lost again and again",
		Text: "{{.subject}} from {{.host}} keeps dying: lost {{.count}} times in the last hour, last {{.ago}} ago (" +
			`{{if eq .reason "broken"}}its connection broke{{else if eq .reason "silent"}}it sent no heartbeat` +
			`{{else if eq .reason "not_reading"}}it stopped reading{{else}}another worker took its id{{end}})`,
		Remedy: "see the log and the memory limit of this worker, the timeouts of proxies, and whether two workers have one id",
	},
}
