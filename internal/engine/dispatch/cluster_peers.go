package dispatch

import (
	"context"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/watch"
)

// Peers is all that a Dispatcher needs of the other balancers of a shared store. Package cluster
// implements it. Its methods may be called concurrently.
type Peers interface {
	// DeliverResults delivers results to the balancers that hold their tasks. It returns nil if the workers
	// need not keep them.
	DeliverResults(ctx context.Context, results []LateResult) error
	// Reload requests a call of Adopt for each node journal of this balancer, because the store may have
	// tasks that the Dispatcher lacks: a failed write may have stored them, and another balancer may
	// have acknowledged them since; or Adopt has skipped one that a client was repeating. It must
	// neither block nor call the Dispatcher.
	Reload()
	// Dropped reports that a task has left the Dispatcher without a change that a Follower sees: its
	// write has failed, or another balancer has retried it. It must neither block nor call the Dispatcher.
	Dropped(id string)
	// RunningSince returns since when other balancers had been running at the start of this one; zero
	// if none was. It must neither block nor call the Dispatcher.
	RunningSince() time.Time
	// OutOfContact reports whether the store does not confirm the lease of this balancer, as in an outage. It must
	// neither block nor call the Dispatcher.
	OutOfContact() bool
	// Tasks returns the tasks of all balancers. It may block until Open has returned.
	Tasks() Tasks
	// AlertTasks calls Alerts.Alert at the other balancer that holds a node journal.
	AlertTasks(ctx context.Context, journal uint32, ids []string) (missed []string, _ error)
	// Watcher returns what waits for the tasks of other balancers.
	Watcher() *watch.Watcher
}

// Tasks has the calls of a Dispatcher that reach a durable task at whichever balancer holds it.
type Tasks interface {
	Enqueue(ctx context.Context, batch []Enqueuing)
	WaitTask(ctx context.Context, id string) (*task.Record, error)
	CancelTask(ctx context.Context, id string) (*task.Record, error)
	CancelUnless(ctx context.Context, id string, spare Spare) (*task.Record, error)
	ExplainTask(ctx context.Context, id string) (*Explanation, error)
	RetryTask(ctx context.Context, id string, opt RetryOptions) (*task.Record, error)
}

// shared reports whether other balancers may use the store.
func (d *Dispatcher) shared() bool { return d.opt.Peers != nil }

// allTasks returns the tasks of the whole store.
func (d *Dispatcher) allTasks() Tasks {
	if d.shared() {
		return d.opt.Peers.Tasks()
	}
	return d
}
