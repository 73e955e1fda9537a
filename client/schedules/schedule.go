package schedules

import (
	"time"

	"reparto/client"
)

// Schedule defines a schedule. It needs ID, Task.Function, and Cron or Every.
type Schedule struct {
	// ID is [A-Za-z0-9._:-]{1,96}. The task of a tick has the ID ID@2026-12-01T02:30:00Z. The method Schedule of a
	// definition takes the function's name by default, so a second schedule of one job needs an ID.
	ID string `json:"schedule_id"`
	// Cron has up to 16 expressions, such as "30 2 * * mon-fri" or "@daily". A time of day that
	// daylight saving skips occurs at the end of the gap, and one that it repeats occurs once.
	Cron []string `json:"cron"`
	// Every adds a tick at each of its multiples since 1970 in UTC, plus Offset. Both are whole
	// seconds; Every is at most 366 days, and Offset is less than Every.
	Every  time.Duration `json:"every"`
	Offset time.Duration `json:"offset"`
	// Zone is the IANA time zone of Cron. Empty: UTC.
	Zone string `json:"time_zone"`
	// There are no ticks before Start or after End. Zero: no limit.
	Start time.Time `json:"start_time"`
	End   time.Time `json:"end_time"`
	// FromStart sets Offset so that Every has a tick at Start, or at the next whole second. It
	// needs both, and Offset must be 0. Info has the Offset instead.
	FromStart bool `json:"from_start,omitzero"`
	// Jitter delays each run by less than this time, and never up to the next tick.
	Jitter time.Duration `json:"jitter"`
	// Task is the task of each run. The method Schedule of a definition fills in its function and its payload.
	Task Task `json:"task"`
	// Overlap decides about a new run while an earlier one has no outcome. Empty: Skip.
	Overlap Overlap `json:"overlap"`
	// CatchUp decides which missed ticks still run. Empty: CatchUpLast. Ticks that are older than CatchUpWindow never
	// run: 1 s to 366 days; 0: 24 h.
	CatchUp       CatchUp       `json:"catch_up"`
	CatchUpWindow time.Duration `json:"catch_up_window"`
	// Paused keeps the schedule from having ticks until it is resumed.
	Paused bool `json:"paused"`
	// Resume makes Put end a pause, unless Paused is set. Otherwise a paused schedule stays so, with its note, and
	// a deploy does not undo what an operator did. It is never set in Info.
	Resume bool `json:"resume,omitzero"`
	// Note is for people; at most 1024 bytes.
	Note string `json:"note"`
	// PauseAfterFailures pauses the schedule when this many tasks in a row have failed or
	// expired. 0: never.
	PauseAfterFailures int `json:"pause_after_failures"`
	// RunsLeft is how many more ticks may enqueue a task. nil: no limit. A Put with the same times and the same
	// limit keeps the count; PutIf with a version renews it.
	RunsLeft *int64 `json:"runs_left"`
}

// Overlap decides about a new run while an earlier one has no outcome.
type Overlap string

// The policies for overlapping runs.
const (
	Skip          Overlap = "SKIP"           // the new run is skipped
	QueueOne      Overlap = "QUEUE_ONE"      // it waits; further ones are skipped meanwhile
	CancelRunning Overlap = "CANCEL_RUNNING" // the earlier tasks are cancelled
	Allow         Overlap = "ALLOW"          // the runs overlap
)

// CatchUp decides about ticks that were missed, by more than 10 s by default.
type CatchUp string

// The policies for missed ticks.
const (
	CatchUpLast CatchUp = "LAST" // the newest one runs
	CatchUpNone CatchUp = "NONE" // none runs
	CatchUpAll  CatchUp = "ALL"  // the newest 100 run: at once with Allow, else one after another
)

// Info is a stored schedule with its progress.
type Info struct {
	Schedule
	// Next has the next 5 ticks, without jitter; none if the schedule is paused or has ended.
	Next []time.Time `json:"next_times"`
	// Runs has the last 20 runs, the newest first.
	Runs []Run `json:"last_runs"`
	// Version starts at 1, and rises when the schedule is put, paused or resumed.
	Version int64 `json:"version"`
	// Owner is the principal that owns the tasks; empty if callers are not identified.
	Owner string `json:"owner"`
	// FromFile means that only the balancer's file can change the schedule.
	FromFile bool `json:"from_file"`
	// Waiting is how many runs wait for their turn.
	Waiting int `json:"waiting_runs"`
	// Failures is how many tasks in a row have failed.
	Failures         int  `json:"failures"`
	PausedByFailures bool `json:"paused_by_failures"`
	// Problem is why the balancer can't enqueue the next run at the moment; it keeps trying.
	Problem string `json:"problem"`
	// ContentWithheld means that the caller may not see Task.Payload.
	ContentWithheld bool `json:"content_withheld"`
}

// Run is one run of a schedule, or several in a row that were skipped for the same reason.
type Run struct {
	// Time is the tick, or the time of the trigger.
	Time time.Time `json:"scheduled_time"`
	// Cause is TICK, BACKFILL or MANUAL.
	Cause  string `json:"cause"`
	Status Status `json:"status"`
	// TaskID is empty if the run was skipped. The task of a waiting run does not exist yet.
	TaskID string `json:"task_id"`
	// State is the final state of the task; empty if it has none, or if that is not known.
	State    client.State `json:"task_state"`
	Enqueued time.Time    `json:"enqueue_time"`
	// Skipped is the number of skipped runs; Time is that of the first.
	Skipped int64 `json:"skipped"`
	// Message explains SkippedRefused.
	Message string `json:"message"`
}

// Status says whether a run has a task, or why not.
type Status string

// The statuses of runs.
const (
	Enqueued       Status = "ENQUEUED"
	Waiting        Status = "WAITING"         // for its turn
	SkippedOverlap Status = "SKIPPED_OVERLAP" // an earlier run had no outcome
	SkippedLate    Status = "SKIPPED_LATE"    // the tick was missed
	SkippedExists  Status = "SKIPPED_EXISTS"  // the tick had a task already
	SkippedRefused Status = "SKIPPED_REFUSED" // the owner lacks a right, or the task exceeds a limit
	SkippedStopped Status = "SKIPPED_STOPPED" // the schedule was paused, got other times or ended while the run waited
)
