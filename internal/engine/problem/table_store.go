package problem

import (
	"time"

	"reparto/internal/text/shell"
)

// The kinds of storeRows.
const (
	CleanUpFailed    Kind = "clean_up_failed"
	TasksFailed      Kind = "tasks_failed"
	KeptFailure      Kind = "kept_failure"
	Retrying         Kind = "retrying"
	ScheduleFailing  Kind = "schedule_failing"
	ScheduleSkipping Kind = "schedule_skipping"
)

// KeptCure says how a deploy makes the next attempt call a step whose failure is kept.
const KeptCure = "deploy the step with the option RepeatFailure in Go, decision=False in Python " +
	"or decision: false in TypeScript, so that the next attempt calls it"

// storeRows declares the problems of what the store has: tasks and schedules.
var storeRows = []Row{
	{
		Kind: CleanUpFailed, Area: TasksArea, Severity: Severe, Scope: SeenByAll, Subject: "task_id", LogAfter: reminder,
		Pause: time.Hour,
		Listed: "The store has a clean-up that has failed or expired in the last hour. A clean-up that was not " +
			"needed is not listed.",
		Message: "a clean-up has failed, so the work of its run may not be undone",
		Text:    "the clean-up {{.name}} of task {{.parent_id}} has failed, so that task's work may not be undone",
		Remedy:  "undo it by hand, or remove the cause and retry the clean-up. To see the cause",
		Command: ofSubject("explain"),
	},
	{
		Kind: TasksFailed, Area: TasksArea, Severity: Severe, Scope: SeenByAll, LogAfter: reminder, Pause: time.Hour,
		Listed: "The store has jobs that have failed or expired in the last hour. A job is no longer listed once " +
			"you retry or delete it. Failed calls are not listed, since nobody can retry them. A child is listed " +
			"only once its run has failed with `DEPENDENCY_FAILED`, so a timeout or a rejection that the parent " +
			"handles is not. If the parent fails with an error of its own, the parent is listed. A detached child " +
			"counts like any job.",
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
		Listed: "A task waits after an attempt that has only replayed the " +
			"[kept failure](docs/guides/workflows.md#repeat-a-handled-failure) of a step. The balancer examines " +
			"only a sample of the tasks, in the functions with the most retries.",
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
		Listed:  "Tasks wait for another attempt, or for the next try of a step.",
		Message: "tasks wait for another attempt",
		Text:    "{{.function}}: tasks that wait for another try after a failure: {{.count}}",
		Remedy:  "if the error does not pass by itself, remove its cause",
	},
	{
		Kind: ScheduleFailing, Area: SchedulesArea, Severity: Severe, Scope: SeenByAll, Subject: "schedule",
		LogAfter: reminder, Pause: time.Hour,
		Listed:  "A schedule is blocked, or its last task has failed, unless you have paused the schedule.",
		Message: "a schedule is blocked, or its last run has failed",
		Text: "{{.subject}}: {{with .blocked}}blocked ({{.}}){{end}}{{if and .blocked .failures}}; {{end}}" +
			`{{with .failures}}the last {{if eq . "1"}}run{{else}}{{.}} runs{{end}} failed{{end}}` +
			"{{if .paused}}; paused by failures{{end}}",
		Remedy:  "remove the cause{{if .paused}}, and resume the schedule{{end}}. To see its runs",
		Command: ofSubject("schedule get"),
	},
	{
		Kind: ScheduleSkipping, Area: SchedulesArea, Severity: Minor, Scope: SeenByAll, Subject: "schedule", Pause: time.Hour,
		Listed:  "A schedule has skipped runs in the last hour, unless you have paused the schedule.",
		Message: "a schedule has skipped runs",
		Text: `{{.subject}}: {{.count}} run{{if ne .count "1"}}s{{end}} skipped ({{if .error}}{{.error}}` +
			`{{else if eq .reason "overlap"}}an earlier run had not ended{{else if eq .reason "late"}}the time was missed` +
			"{{else}}the task was refused{{end}})",
		Remedy:  "if these runs matter, change the schedule's overlap or catch-up. To see its runs",
		Command: ofSubject("schedule get"),
	},
}
