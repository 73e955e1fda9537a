package client

import (
	"context"
	"errors"
	"iter"

	"google.golang.org/grpc"

	"reparto/client/internal/retry"
	"reparto/gen/reason"
	pb "reparto/gen/reparto/v1"
	"reparto/internal/wire/callwait"
)

// Run enqueues a task and blocks until it has its outcome, or ctx ends. The end of ctx
// does not affect the task: call Run again with the same ID and content to go on waiting.
// So set and store the ID before the first call if this program may end meanwhile.
//
// Errors are those of Wait, and those of Enqueue if the balancer rejects the task. While
// the balancer is unreachable or stopping, Run tries again, and only ctx limits it. The
// task never runs again because a connection broke.
func (c *Client) Run(ctx context.Context, t DurableTask) (Outcome, error) {
	if c.isClosed() {
		return Outcome{}, c.errClosed(t.ID)
	}
	k, err := c.newEnqueuing(ctx, &t) // never recycled: the last call may still use it
	if err != nil {
		return Outcome{}, err
	}
	id := k.wire.TaskId
	defer callwait.Begin(ctx, k.wire.Function)()
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	run := func(ctx context.Context, q *pb.WaitTaskRequest, opts ...grpc.CallOption) (*pb.WaitTaskResponse, error) {
		req := &pb.RunTaskRequest{Task: &k.wire, Wait: q.Timeout}
		resp, err := c.tasks.RunTask(ctx, req, opts...)
		k.wire.FreshId = false // the balancer may have the task now
		if err != nil {
			return nil, err
		}
		return &pb.WaitTaskResponse{Task: resp.GetTask(), Done: resp.GetDone()}, nil
	}
	done, err := c.waits.Wait(waiting, retry.Awaited{ID: id, Call: run, Enqueues: true})
	out := Outcome{}
	if err != nil {
		err = c.callError(ctx, id, err)
		if e, is := errors.AsType[*Error](err); is && e.Reason == string(reason.KeyInUse) {
			out, err = c.Wait(ctx, e.Metadata["first_task_id"])
		}
	} else if done.GetResultBlob().GetSizeBytes() > int64(len(done.GetResult())) {
		out, err = c.Wait(ctx, id) // the result is too large for the response
	} else {
		out, err = outcomeOf(done)
	}
	if k.span != nil {
		endSpan(k.span, err)
	}
	return out, err
}

// Watched selects the tasks of Watch. The zero value selects none.
type Watched struct {
	// IDs names the tasks to watch, at most 1,000.
	IDs []string
	// All watches all tasks of the client's principal instead, from now on.
	All bool
	// After is the Seq of the last Change that the program has handled: Watch continues
	// after it, also after a restart of the program or the balancer. It has no effect with
	// IDs, whose current states always come first.
	After uint64
}

// Change is a new state of an enqueued task.
type Change struct {
	// Seq is the position of the change; see Watched.After.
	Seq uint64 `json:"seq"`
	// Task lacks Metadata and Payload. If the balancer does not have the task, only its ID is
	// set.
	Task TaskInfo `json:"task"`
}

// Watch yields the changes of enqueued tasks as they happen. With Watched.IDs, it yields
// their current states first, and ends when all of them have their outcomes: at once if there
// are none. With Watched.All it ends with ctx, or at the first error that it yields.
//
// If the connection breaks, or the balancer restarts, Watch continues on another one and
// misses no outcome, but may yield a state twice. If a task changes faster than the loop
// runs, Watch yields only its latest state.
func (c *Client) Watch(ctx context.Context, w Watched) iter.Seq2[Change, error] {
	return func(yield func(Change, error) bool) {
		if c.isClosed() {
			yield(Change{}, c.errClosed(""))
			return
		}
		if len(w.IDs) == 0 && !w.All {
			return
		}
		watching, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(c.life, cancel)()
		req := &pb.WatchTasksRequest{TaskIds: w.IDs, All: w.All, AfterSeq: w.After}
		trouble := func(err error) { c.opt.log.Info("watch broke: going on", "address", c.target, "error", err) }
		for m, err := range retry.Watch(watching, c.tasks, req, trouble) {
			switch {
			case err != nil:
				yield(Change{}, c.callError(ctx, "", explainUnknownMethod(c.target, pb.TaskService_WatchTasks_FullMethodName, err)))
				return
			case m.GetTask() != nil && !yield(Change{Seq: m.GetSeq(), Task: infoOf(m.GetTask())}, nil):
				return
			}
		}
	}
}
