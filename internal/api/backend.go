package api

import (
	"context"
	"time"

	"reparto/internal/core/crashloop"
	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/engine/output"
	"reparto/internal/engine/scheduler"
)

// Backend accepts tasks and workers from every border. It is a dispatch.Dispatcher, or a
// decorator that embeds another Backend. Other packages can construct all parameters and
// results. Methods may be called concurrently; those with a context may block.
type Backend interface {
	TaskBackend
	AdminBackend
	Workers
	Confirmer
	scheduler.Backend

	// LimitOwners limits the unfinished tasks of each owner.
	LimitOwners(usual dispatch.OwnerLimits, named map[string]dispatch.OwnerLimits)
	// Drain refuses new tasks and workers, and returns once no task is running.
	Drain(ctx context.Context) error
}

// TaskBackend is the part of a Backend that Tasks uses.
type TaskBackend interface {
	Submitter
	DurableTasks
	Details
	Graphs
	Methods
	Orders
}

// AdminBackend is the part of a Backend that Admin uses.
type AdminBackend interface {
	Operator
	Limiter
	Pools
}

// Submitter holds the actions on tasks whose client waits for them.
type Submitter interface {
	// Submit accepts a batch of valid tasks and reports their outcomes to w.
	Submit(w dispatch.Waiter, batch []dispatch.Submission)
	// Abandon withdraws w from the tasks of these tickets. A task without a waiter is
	// cancelled, unless it is durable.
	Abandon(w dispatch.Waiter, tickets ...dispatch.Ticket)
	// Linger is like Abandon, but cancels a task without a waiter only after the given time.
	Linger(w dispatch.Waiter, linger time.Duration, tickets ...dispatch.Ticket)
}

// Workers is the part of a Backend that serves workers.
type Workers interface {
	// Attach registers a worker.
	Attach(r dispatch.Registration) (dispatch.Session, error)
	// Offers describes the free slots of the connected workers, and OffersChanged returns a
	// channel that receives when that has changed; see dispatch.Dispatcher.
	Offers() []dispatch.Offer
	OffersChanged() <-chan struct{}
	// LateResults accepts results that workers delivered to another process.
	LateResults(ctx context.Context, results []dispatch.LateResult)
}

// Methods knows the gRPC methods that workers offer.
type Methods interface {
	// FindMethod describes a gRPC method or service of workers, and MethodsChanged returns a
	// channel that is closed at the next change; see dispatch.Dispatcher.
	FindMethod(name string) (_ dispatch.MethodInfo, found bool)
	MethodsChanged() <-chan struct{}
}

// TaskReader reads one durable task.
type TaskReader interface {
	Task(ctx context.Context, id string) (*task.Record, error)
}

// DurableTasks holds the actions on tasks that outlive their client and the balancer.
type DurableTasks interface {
	TaskReader
	// Enqueue accepts a batch of valid durable tasks. It returns once each task is on
	// disk or refused.
	Enqueue(ctx context.Context, batch []dispatch.Enqueuing)
	// WaitTask returns the task once it has finished, or its current state when ctx ends.
	WaitTask(ctx context.Context, id string) (*task.Record, error)
	ListTasks(ctx context.Context, q task.Query) (page []task.Record, next string, err error)
	ExplainTask(ctx context.Context, id string) (*dispatch.Explanation, error)
	CancelTask(ctx context.Context, id string) (*task.Record, error)
	AnswerTask(ctx context.Context, a *task.Answer) (*task.Record, error)
	RescheduleTask(ctx context.Context, id string, to task.NewTime) (*task.Record, error)
	RetryTask(ctx context.Context, id string, opt dispatch.RetryOptions) (*task.Record, error)
	SendSignal(ctx context.Context, to dispatch.SignalTarget, s task.Signal) (existed bool, _ error)
	// DeleteTask deletes a finished task that ListTasks has returned, unless it has changed.
	DeleteTask(ctx context.Context, listed *task.Record) error
	// Follow passes changes of tasks to f until stop is called. Position returns a time
	// before which every change has been passed on; see dispatch.Dispatcher.
	Follow(f dispatch.Follower, which dispatch.Followed) (stop func())
	Position() time.Time
	// OpenOutput reads the output of a task; see output.Streams.
	OpenOutput(id string, req output.Request) output.Cursor
}

// Details reads what the records of tasks lack; see dispatch.Dispatcher.
type Details interface {
	LatestProgress(ctx context.Context, tasks []*task.Record) (map[string]output.Item, error)
	StoredSaves(ctx context.Context, q task.NoteQuery, valueBytes int) (*task.Saves, error)
	StoredValues(ctx context.Context, q task.NoteQuery) (task.Values, error)
	History(ctx context.Context, r *task.Record, limits task.RetryLimits) (*task.History, error)
	Previews(ctx context.Context, ids []string) (map[string][]byte, error)
}

// Limiter exposes the limits of functions and their use; see dispatch.Dispatcher.
type Limiter interface {
	FunctionLimits(name string) (l task.FunctionLimits, inFile bool)
	SetFunctionLimits(ctx context.Context, name string, l task.FunctionLimits) error
	UpdateFunctionLimits(ctx context.Context, name string, update dispatch.LimitsUpdate) (task.FunctionLimits, error)
	Keys(function, prefix string, limit int) (keys []dispatch.KeyInfo, total int)
}

// Pools shows how the calls and workers of functions are doing; see dispatch.Dispatcher.
type Pools interface {
	Pool(function string, limit int) dispatch.Pool
}

// Operator exposes administrative actions.
type Operator interface {
	Info() dispatch.Info
	// Limits returns the current limits.
	Limits() dispatch.Limits
	Functions(after string, limit int) []dispatch.FunctionInfo
	Workers(function, after string, limit int) []dispatch.WorkerInfo
	CrashLoops() []crashloop.Loop
	// PauseFunction pauses or resumes a function. It returns the previous setting, once
	// the change is on disk.
	PauseFunction(ctx context.Context, name string, paused bool) (was bool, err error)
	// DrainWorker returns false if no worker with that ID is connected.
	DrainWorker(workerID string) bool
}
