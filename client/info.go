package client

import (
	"cmp"
	"context"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
)

// State is the state of an enqueued task.
type State string

// The states. The last four are final.
const (
	Scheduled State = "SCHEDULED" // it waits for its RunAt, other tasks, an answer or its backoff, or sleeps
	Queued    State = "QUEUED"    // it waits for a worker
	Running   State = "RUNNING"
	Succeeded State = "SUCCEEDED"
	Failed    State = "FAILED" // RetryTask runs it again
	Cancelled State = "CANCELLED"
	Expired   State = "EXPIRED" // it had no outcome when its time to live ended
)

// TaskInfo is the current state of an enqueued task. Times that don't apply are zero. The
// JSON names of this type and of those below are the API's.
type TaskInfo struct {
	ID       string `json:"task_id"`
	Function string `json:"function"`
	State    State  `json:"state"`
	Priority int    `json:"priority"`
	// Owner is the principal that enqueued the task; empty if callers are not identified.
	Owner string `json:"owner"`
	// Key is that of the DurableTask.
	Key string `json:"key"`
	// OnFinish is that of the DurableTask; List and Watch omit its metadata. CallbackID is the
	// ID of that task, once this one has its outcome.
	OnFinish   Callback `json:"on_finish,omitzero"`
	CallbackID string   `json:"callback_task_id,omitempty"`
	// After is that of the DurableTask, and AfterCount the number of its IDs. Get returns all of
	// them, other calls the first 16. Waiting is set while the task waits for some of them, and
	// Cause if it was cancelled with DEPENDENCY_FAILED.
	After      After    `json:"after,omitzero"`
	AfterCount int      `json:"after_count,omitempty"`
	Waiting    *Waiting `json:"waiting,omitempty"`
	Cause      *Cause   `json:"cause,omitempty"`
	// Manual is that of the DurableTask.
	Manual bool `json:"manual,omitempty"`
	// Unique and UniqueUntilStart are those of the DurableTask, until RetryTask removes them.
	Unique           string `json:"unique,omitempty"`
	UniqueUntilStart bool   `json:"unique_until_start,omitempty"`
	// ParentID is the task whose handler has started this one, under ChildName. A Detached child
	// continues after its parent has ended.
	ParentID  string `json:"parent_id,omitempty"`
	ChildName string `json:"child_name,omitempty"`
	Detached  bool   `json:"detached,omitempty"`
	// CleanUp means that the child runs only if its parent does not succeed; see worker.OnAbort.
	CleanUp bool `json:"clean_up,omitempty"`
	// HasSaves means that the handler has saved a step, slept or started a child. Only Get returns
	// Children, and with WithSteps the Steps, oldest first.
	HasSaves bool         `json:"has_saves,omitempty"`
	Children []StateCount `json:"children,omitempty"`
	Steps    []Step       `json:"steps,omitempty"`
	// FailedSteps are those whose errors the handler has caught, oldest first. Only Get with WithSteps and a retry
	// return them.
	FailedSteps []FailedStep `json:"failed_steps,omitempty"`
	// RunningStep is the step that the handler is in, if that takes some time. Only Get returns it.
	RunningStep StepTry `json:"running_step,omitzero"`
	// Signals are those that were sent to the task, oldest first; only Get with WithSteps returns them.
	// UnreadSignals counts those that the handler has not taken. AwaitedSignals, only from Get, has the names
	// of the signals for which the task is suspended.
	Signals        []TaskSignal `json:"signals,omitempty"`
	UnreadSignals  int          `json:"unread_signals,omitempty"`
	AwaitedSignals []string     `json:"awaited_signals,omitempty"`
	// BegunAgain counts how often its handler has called worker.BeginAgain, last at BegunAgainAt. Payload, steps and
	// signals are those since then.
	BegunAgain   int       `json:"begun_again,omitempty"`
	BegunAgainAt time.Time `json:"begin_again_time,omitzero"`
	// MaybeUndone, only from RetryTaskWith, names the steps and children that count as done, although a clean-up may
	// have undone them.
	MaybeUndone []string `json:"maybe_undone,omitempty"`
	// NewKeys, also only from RetryTaskWith, names the steps and children that have run, and that RetryOptions.From
	// repeats with new idempotency keys. KeptChildren names those that stay failed, because the handler has gone on
	// without them. RetriedAncestors has the IDs of the tasks that were retried with a child, its parent first.
	NewKeys          []string `json:"new_keys,omitempty"`
	KeptChildren     []string `json:"kept_children,omitempty"`
	RetriedAncestors []string `json:"retried_ancestors,omitempty"`
	// Plan is what RetryTaskWith has done to a run, or would do. It is never nil after a dry run.
	Plan *RetryPlan `json:"plan,omitempty"`
	// StepBackoff says that a step waits for its next try. The last of Attempts has that step and its error.
	StepBackoff bool `json:"step_backoff,omitempty"`
	// Submitted says that the task is a call, which the balancer has stored because a limit of its function needs that.
	Submitted bool `json:"submitted,omitempty"`
	// Enqueued is when the balancer received the task, RunAt when it may run, and
	// ExpireAt when it expires if it has no outcome.
	Enqueued time.Time `json:"enqueue_time"`
	RunAt    time.Time `json:"run_at"`
	ExpireAt time.Time `json:"expire_time"`
	// Finished is when the task got its outcome; the balancer keeps it until ForgetAt.
	Finished    time.Time `json:"finish_time"`
	ForgetAt    time.Time `json:"forget_time"`
	MaxAttempts int       `json:"max_attempts"`
	// FailedAttempts count against MaxAttempts. LostAttempts ended because their worker
	// was lost.
	FailedAttempts int `json:"failed_attempts"`
	LostAttempts   int `json:"lost_attempts"`
	// Attempt is the number of the last attempt, and Started when it began.
	Attempt int       `json:"attempt,omitempty"`
	Started time.Time `json:"start_time,omitzero"`
	// Progress is the latest report of the last attempt, if there is one. Get and List return it.
	Progress *Progress `json:"progress,omitempty"`
	// NoRetry is why no attempt followed the last one, if the task has failed or expired.
	NoRetry NoRetry `json:"no_retry,omitempty"`
	// Attempts has the last 100 attempts, oldest first. List leaves out Attempts,
	// Metadata and Result.
	Attempts []Attempt         `json:"attempts"`
	Metadata map[string]string `json:"metadata"`
	// Payload is set by Get with WithPayload, and by CancelTask and RetryTask if it fits into
	// their response.
	Payload []byte `json:"payload"`
	Result  []byte `json:"result"`
	// PayloadPreview has the first 128 bytes of the payload; see PageOptions.Previews.
	PayloadPreview []byte `json:"payload_preview,omitempty"`
	// PayloadBlob and ResultBlob are set if the payload or the result is in the blob store.
	PayloadBlob *Blob `json:"payload_blob"`
	ResultBlob  *Blob `json:"result_blob"`
	// ContentWithheld means that the caller may not see Payload and Result.
	ContentWithheld bool `json:"content_withheld"`
	// Err is why the task has no result: a *TaskError or an *Error, as from Wait. It is
	// nil if the task succeeded or has no outcome yet.
	Err error `json:"failure"`
}

// Blob describes a payload or a result in the blob store.
type Blob struct {
	Size   int64  `json:"size_bytes"`
	SHA256 []byte `json:"sha256"`
}

func blobOf(b *pb.Blob) *Blob {
	if b == nil {
		return nil
	}
	return &Blob{Size: b.GetSizeBytes(), SHA256: b.GetSha256()}
}

// Attempt is one assignment of a task to a worker.
type Attempt struct {
	Number   int       `json:"attempt"` // from 1
	WorkerID string    `json:"worker_id"`
	Started  time.Time `json:"start_time"`
	Ended    time.Time `json:"end_time"` // zero while it runs
	// AnsweredBy is the principal that has answered a manual task.
	AnsweredBy string `json:"answered_by,omitempty"`
	// Err is the *TaskError of an attempt that failed or was lost; nil otherwise.
	Err error `json:"failure"`
}

// Explanation is the reason why a task is in its state.
type Explanation struct {
	ID    string `json:"task_id"`
	State State  `json:"state"`
	// Text is a sentence for people. The fields below apply to a task without an outcome.
	Text string `json:"explanation"`
	// Workers is how many workers offer the function and accept tasks; Slots and
	// FreeSlots are their totals.
	Workers   int `json:"workers"`
	Slots     int `json:"slots"`
	FreeSlots int `json:"free_slots"`
	// StuckSlots is how many of Slots are occupied by handlers that have outlived their attempts.
	StuckSlots int `json:"stuck_slots"`
	// Stuck is true if a handler of this task is one of those. It is also set if the task has an outcome.
	Stuck bool `json:"stuck,omitempty"`
	// Paused is true if the function is paused; see admin.Admin.Pause.
	Paused bool `json:"paused"`
	// Limited is true if the task waits for a limit of its function or its key.
	Limited bool `json:"limited"`
	// Position is roughly how many tasks are ahead in the queue, counted up to 10,000.
	Position int64 `json:"position"`
	// RunAt is when the task may run; zero if it may run now.
	RunAt time.Time `json:"run_at"`
	// WorkerID is the worker that runs the task, or ran it when the balancer restarted.
	WorkerID string `json:"worker_id"`
	// Running is how long the current attempt has run.
	Running time.Duration `json:"running_for"`
	// LastHeard is the time since the worker's last message; 0 if it is not connected.
	LastHeard time.Duration `json:"last_heard_ago"`
	Attempt   int           `json:"attempt"`
	// Waiting and Cause are as in TaskInfo.
	Waiting *Waiting `json:"waiting,omitempty"`
	Cause   *Cause   `json:"cause,omitempty"`
	// WaitsFor names what keeps the task from its queue, such as "backoff", "children" or "turn". It is empty
	// for a task that runs, or only waits for a slot or a limit.
	WaitsFor Waits `json:"waits_for,omitempty"`
	// RunningStep is as in TaskInfo.
	RunningStep StepTry `json:"running_step,omitzero"`
	// WorkersWithoutInputs is how many workers of the function can't take the task's inputs.
	WorkersWithoutInputs int `json:"workers_without_inputs,omitempty"`
	// ScheduleID is the schedule that enqueued the task, and ScheduledTime the time of its tick
	// or trigger. They are also set if the task has an outcome.
	ScheduleID    string    `json:"schedule_id"`
	ScheduledTime time.Time `json:"scheduled_time"`
}

func outcomeOf(t *pb.Task) (Outcome, error) {
	if err := errOf(t); err != nil {
		return Outcome{}, err
	}
	if t.GetContentWithheld() {
		return Outcome{}, &Error{Code: codes.PermissionDenied, Reason: string(reason.ContentWithheld), TaskID: t.GetTaskId(), Message: "the task has succeeded, but you may not see its result"}
	}
	out := Outcome{TaskID: t.GetTaskId(), Result: t.GetResult()}
	out.Attempt, out.WorkerID = lastAttempt(t)
	return out, nil
}

func lastAttempt(t *pb.Task) (number int, workerID string) {
	n := len(t.GetAttempts())
	if n == 0 {
		return 0, ""
	}
	last := t.GetAttempts()[n-1]
	return int(last.GetAttempt()), last.GetWorkerId()
}

// errOf returns why a task has no result; nil if it succeeded or has no outcome yet.
func errOf(t *pb.Task) error {
	id, f := t.GetTaskId(), t.GetFailure()
	switch t.GetState() {
	case pb.TaskState_TASK_STATE_FAILED:
		number, worker := lastAttempt(t)
		return failureOf(id, f, number, worker)
	case pb.TaskState_TASK_STATE_CANCELLED:
		return &Error{
			Code: codes.Canceled, Reason: cmp.Or(f.GetReason(), string(reason.TaskCancelled)), TaskID: id, cause: context.Canceled,
			Message: cmp.Or(f.GetMessage(), "the task was cancelled"),
		}
	case pb.TaskState_TASK_STATE_EXPIRED:
		return &Error{
			Code: codes.DeadlineExceeded, Reason: string(reason.TaskExpired), TaskID: id, cause: context.DeadlineExceeded,
			Message: cmp.Or(f.GetMessage(), "the task's time to live passed"),
		}
	}
	return nil
}

func failureOf(id string, f *pb.Failure, attempt int, worker string) *TaskError {
	return &TaskError{
		TaskID: id, Reason: f.GetReason(), Message: f.GetMessage(), Retry: f.GetRetry(), Attempt: attempt, WorkerID: worker,
		RetryAfter: time.Duration(f.GetRetryAfterMs()) * time.Millisecond, Stack: f.GetStack(), ErrorType: f.GetErrorType(),
		Step: f.GetStep(),
	}
}

const statePrefix = "TASK_STATE_"

func stateOf(s pb.TaskState) State {
	if s == pb.TaskState_TASK_STATE_UNSPECIFIED {
		return ""
	}
	return State(strings.TrimPrefix(s.String(), statePrefix))
}

func infoOf(t *pb.Task) TaskInfo {
	info := TaskInfo{
		ID: t.GetTaskId(), Function: t.GetFunction(), State: stateOf(t.GetState()), Priority: int(t.GetPriority()), Owner: t.GetOwner(), Key: t.GetKey(),
		Enqueued: convert.Time(t.GetEnqueueTime()), RunAt: convert.Time(t.GetRunAt()), ExpireAt: convert.Time(t.GetExpireTime()),
		Finished: convert.Time(t.GetFinishTime()), ForgetAt: convert.Time(t.GetForgetTime()), MaxAttempts: int(t.GetMaxAttempts()),
		FailedAttempts: int(t.GetFailedAttempts()), LostAttempts: int(t.GetLostAttempts()), Metadata: t.GetMetadata(),
		Payload: t.GetPayload(), Result: t.GetResult(), ContentWithheld: t.GetContentWithheld(), Err: errOf(t),
		PayloadBlob: blobOf(t.GetPayloadBlob()), ResultBlob: blobOf(t.GetResultBlob()),
		OnFinish: callbackOf(t.GetOnFinish()), CallbackID: t.GetCallbackTaskId(), NoRetry: noRetryOf(t.GetNoRetry()),
		After: afterOf(t.GetAfter()), AfterCount: int(t.GetAfterCount()), Waiting: waitingOf(t.GetWaiting()), Cause: causeOf(t.GetCause()),
		Progress: progressOf(t.GetProgress()), Attempt: int(t.GetAttempt()), Started: convert.Time(t.GetStartTime()), PayloadPreview: t.GetPayloadPreview(),
		Manual: t.GetManual(), ParentID: t.GetParentId(), ChildName: t.GetChildName(), Detached: t.GetDetached(),
		Unique: t.GetUnique(), UniqueUntilStart: t.GetUniqueUntilStart(), StepBackoff: t.GetStepBackoff(),
		Submitted: t.GetSubmitted(),
		HasSaves:  t.GetHasSaves(), Children: countsOf(t.GetChildren()), Steps: stepsOf(t.GetSteps()),
		CleanUp: t.GetCleanUp(), RunningStep: stepTryOf(t.GetRunningStep()), Signals: signalsOf(t.GetSignals()),
		UnreadSignals: int(t.GetUnreadSignals()), AwaitedSignals: t.GetAwaitedSignals(),
		BegunAgain: int(t.GetBegunAgain()), BegunAgainAt: convert.Time(t.GetBeginAgainTime()),
		FailedSteps: failedStepsOf(t.GetFailedSteps()),
	}
	for _, a := range t.GetAttempts() {
		to := Attempt{Number: int(a.GetAttempt()), WorkerID: a.GetWorkerId(), AnsweredBy: a.GetAnsweredBy(), Started: convert.Time(a.GetStartTime()), Ended: convert.Time(a.GetEndTime())}
		if f := a.GetFailure(); f != nil {
			to.Err = failureOf(t.GetTaskId(), f, to.Number, to.WorkerID)
		}
		info.Attempts = append(info.Attempts, to)
	}
	return info
}

func explanationOf(x *pb.ExplainTaskResponse) Explanation {
	return Explanation{
		ID: x.GetTaskId(), State: stateOf(x.GetState()), Text: x.GetExplanation(), Workers: int(x.GetWorkers()), Slots: int(x.GetSlots()),
		StuckSlots: int(x.GetStuckSlots()), Stuck: x.GetStuck(),
		FreeSlots: int(x.GetFreeSlots()), Paused: x.GetPaused(), Position: x.GetPosition(), RunAt: convert.Time(x.GetRunAt()),
		WorkerID: x.GetWorkerId(), Running: x.GetRunningFor().AsDuration(), LastHeard: x.GetLastHeardAgo().AsDuration(),
		Waiting: waitingOf(x.GetWaiting()), Cause: causeOf(x.GetCause()), WorkersWithoutInputs: int(x.GetWorkersWithoutInputs()),
		WaitsFor: waitsOf(x.GetWaitsFor()), RunningStep: stepTryOf(x.GetRunningStep()),
		Attempt: int(x.GetAttempt()), Limited: x.GetLimited(), ScheduleID: x.GetScheduleId(), ScheduledTime: convert.Time(x.GetScheduledTime()),
	}
}
