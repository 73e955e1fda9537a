package worker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/convert"
	"reparto/worker/internal/steps"
)

// ChildTask is a task that a handler starts. Its fields are those of client.DurableTask. It has the
// owner and the trace of its parent, and the parent's Key and Priority unless it sets them.
type ChildTask struct {
	Function        string
	Payload         []byte
	Metadata        map[string]string
	RunAt           time.Time
	Delay           time.Duration
	Priority        int
	Key             string
	MaxAttempts     int
	Backoff         Backoff
	AttemptTimeout  time.Duration
	ExpireAt        time.Time
	TTL             time.Duration
	Retention       time.Duration
	FailedRetention time.Duration
	OnFinish        Callback
	// Manual makes the child wait for an answer instead of a worker. TTL is then its timeout.
	Manual bool
	// Detach lets the child continue after its parent has ended. Otherwise it is cancelled then.
	Detach bool
	// OmitResult keeps the child's result out of the parent, which gets its state and failure, but an empty result.
	OmitResult bool
	// Unique keeps the child from starting while another task holds this value. The start then fails with the reason
	// KEY_IN_USE; if the handler returns that error, it runs again later. UniqueUntilStart frees the value when the
	// child starts.
	Unique           string
	UniqueUntilStart bool
}

// Backoff has the fields of client.Backoff, which can be assigned to it.
type Backoff = struct {
	Initial    time.Duration `json:"initial"`
	Multiplier float64       `json:"multiplier"`
	Maximum    time.Duration `json:"maximum"`
	Jitter     float64       `json:"jitter"`
}

// Callback has the fields of client.Callback, which can be assigned to it.
type Callback = struct {
	Function string            `json:"function"`
	Metadata map[string]string `json:"metadata"`
}

// wire copies the task, because a cancelled Start may return while its frame is being encoded.
func (t ChildTask) wire(ctx context.Context, name string) *pb.Child {
	t.OnFinish.Metadata = maps.Clone(t.OnFinish.Metadata)
	durable := convert.PlainDurable{
		Function: t.Function, Payload: slices.Clone(t.Payload), Metadata: childMetadata(ctx, t.Metadata),
		RunAt: t.RunAt, Delay: t.Delay,
		Priority: t.Priority, Key: t.Key, MaxAttempts: t.MaxAttempts, Backoff: t.Backoff, AttemptTimeout: t.AttemptTimeout,
		ExpireAt: t.ExpireAt, TTL: t.TTL, Retention: t.Retention, FailedRetention: t.FailedRetention, OnFinish: t.OnFinish, Manual: t.Manual,
		Unique: t.Unique, UniqueUntilStart: t.UniqueUntilStart,
	}
	c := &pb.Child{Name: name, Task: &pb.EnqueueTask{}, Detach: t.Detach, OmitResult: t.OmitResult}
	durable.Enqueue(c.Task)
	return c
}

// Child is a task that the handler has started.
type Child struct {
	// ID is the child's task ID, and Name the name under which it was started.
	ID, Name string
}

// Start enqueues a child, and returns when it is on disk. Whenever the handler runs again, Start
// returns the same child. If t has changed, the worker warns once; if t is that of another child, Start
// fails with CHILDREN_REORDERED. The worker's principal needs the right to submit it. Names are as for Step.
func Start(ctx context.Context, name string, t ChildTask) (Child, error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return Child{}, err
	}
	if err := run.Start(ctx, t.wire(ctx, name), false); err != nil {
		return Child{}, err
	}
	return childOf(run, name), nil
}

func childOf(run *steps.Run, name string) Child {
	return Child{ID: run.Child(name).GetTaskId(), Name: name}
}

// StartAll starts a child for each task, in few writes. Their names are name/0, name/1 and so on. If
// the tasks come in another order in a later run, each gets the child that has its function and
// payload. After an error, some may have been started; the same call then starts the rest.
func StartAll(ctx context.Context, name string, tasks []ChildTask) ([]Child, error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return nil, err
	}
	children := make([]*pb.Child, len(tasks))
	for i, t := range tasks {
		children[i] = t.wire(ctx, fmt.Sprintf("%s/%d", name, i))
	}
	if err := run.StartAll(ctx, name, children); err != nil {
		return nil, err
	}
	started := make([]Child, len(children))
	for i, c := range children {
		started[i] = childOf(run, c.GetName())
	}
	return started, nil
}

// OnAbort registers a clean-up: a child that runs once the task has failed, was cancelled or has expired, and not if
// it succeeds. Call it before the step that it undoes. Names are as for Step, and t can't be Manual.
//
// The clean-up's only input is the task's outcome. Clean-ups have no order, and must accept that the step has done
// nothing. Once they have begun, the task can only be retried from a name; see client.RetryOptions.
func OnAbort(ctx context.Context, name string, t ChildTask) error {
	run, err := runOf(ctx, name)
	if err != nil {
		return err
	}
	if t.Manual {
		return steps.Misuse(name, reason.InvalidStep, "a clean-up can't be manual: let its handler start the question")
	}
	cleanUp := t.wire(ctx, name)
	cleanUp.OnAbort = true
	return run.Start(ctx, cleanUp, false)
}

// Call starts a child as Start does, and returns its Result. After ErrWaitTimeout, the same call waits again.
func Call(ctx context.Context, name string, t ChildTask) ([]byte, error) {
	run, err := runOf(ctx, name)
	if err != nil {
		return nil, err
	}
	if err := run.Start(ctx, t.wire(ctx, name), true); err != nil {
		return nil, err
	}
	return childOf(run, name).Result(awaited(ctx))
}

// Result returns the child's result, a *ChildError if it has ended without one, or ErrSuspended if it
// has not ended. WithWaitTimeout limits the wait.
func (c Child) Result(ctx context.Context) ([]byte, error) {
	run, err := await(ctx, c)
	if err != nil {
		return nil, err
	}
	result, err := c.load(ctx, run.Child(c.Name))
	return result, run.Failed(ctx, c.Name, err)
}

// load returns the result of a child that has ended.
func (c Child) load(ctx context.Context, outcome *pb.Input) ([]byte, error) {
	b := &blobs{}
	if j, ok := ctx.Value(jobKey{}).(*job); ok {
		b = &j.pool.blobs
	}
	in := inputOf(b.Transferer, outcome)
	if f := in.Failure; f != nil {
		return nil, Fatal(Fail(string(reason.DependencyFailed), &ChildError{c.ID, c.Name, f.State, f.Reason, f.Message}))
	}
	if size, most := outcome.GetResultDownload().GetSizeBytes(), max(b.maxPayload, minInputBytes); size > most {
		return nil, Fail(string(reason.PayloadTooLargeForWorker), fmt.Errorf("the result of the child %q has %d bytes, and the worker accepts at most %d; raise Options.MaxPayload", c.Name, size, most))
	}
	if err := in.load(ctx, outcome); err != nil {
		return nil, err
	}
	return in.Result, nil
}

// ChildError describes a child that has ended without a result. If the handler returns the error, its
// task fails with DEPENDENCY_FAILED, without a retry.
type ChildError struct {
	ID, Name string
	// State is FAILED, CANCELLED or EXPIRED.
	State           string
	Reason, Message string
}

func (e *ChildError) Error() string {
	if e.Reason == string(reason.DependencyFailed) { // messages are cut at their end, and the cause must reach the root
		return fmt.Sprintf("%s, below %q", e.Message, e.Name)
	}
	return fmt.Sprintf("the child %q (task %s) is %s: %s: %s", e.Name, e.ID, e.State, e.Reason, e.Message)
}
