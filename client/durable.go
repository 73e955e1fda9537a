package client

import (
	"context"

	"google.golang.org/grpc"

	"reparto/client/internal/retry"
	pb "reparto/gen/reparto/v1"
)

// Wait blocks until an enqueued task has its outcome, or ctx ends. If the task failed,
// the error is a *TaskError. Otherwise it is an *Error: with reason TASK_CANCELLED,
// SUPERSEDED, TASK_EXPIRED or TASK_NOT_FOUND, or with the balancer's reason for rejecting
// the call.
//
// While the balancer is unreachable or stopping, Wait retries, with pauses of up to 2 s.
// So it continues across a restart, and only ctx limits it, not the connect timeout. The
// end of ctx does not affect the task. Any number of callers may wait for a task,
// repeatedly, until its retention has passed. Results above 64 MiB need WaitLarge.
//
// However many calls of Wait, WaitAll and Run there are, they share a few streams.
func (c *Client) Wait(ctx context.Context, id string) (Outcome, error) {
	t, err := c.wait(ctx, id)
	if err == nil {
		err = c.fetchResult(ctx, t)
	}
	if err != nil {
		return Outcome{}, err
	}
	return outcomeOf(t)
}

// wait returns a task that has its outcome, but leaves a large result in the blob store.
func (c *Client) wait(ctx context.Context, id string) (*pb.Task, error) {
	if ctx.Err() != nil {
		return nil, errContext(ctx, id)
	}
	if c.isClosed() {
		return nil, c.errClosed(id)
	}
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(c.life, cancel)()
	call := func(ctx context.Context, req *pb.WaitTaskRequest, o ...grpc.CallOption) (*pb.WaitTaskResponse, error) {
		req.Blobs = true
		return c.tasks.WaitTask(ctx, req, o...)
	}
	t, err := c.waits.Wait(waiting, retry.Awaited{ID: id, Call: call})
	if err != nil {
		return nil, c.callError(ctx, id, err)
	}
	return t, nil
}

// GetOption is an option of Get.
type GetOption func(*getOptions)

type getOptions struct {
	view  pb.TaskView
	steps bool
}

// WithPayload makes Get return the task's payload too. Payload and result together may be
// twice as large as the balancer's payload limit.
func WithPayload() GetOption {
	return func(o *getOptions) { o.view = pb.TaskView_TASK_VIEW_FULL }
}

// Get returns an enqueued task, without its payload unless WithPayload is given, and without
// a payload or a result that is in the blob store: WaitLarge returns such a result. It
// blocks until the balancer answers. The error is an *Error, with reason TASK_NOT_FOUND
// if there is no such task. CancelTask, RetryTask and Explain block and fail in the same
// way.
func (c *Client) Get(ctx context.Context, id string, opts ...GetOption) (TaskInfo, error) {
	var o getOptions
	for _, set := range opts {
		set(&o)
	}
	resp, err := callWithRetry(ctx, c, id, c.tasks.GetTask, &pb.GetTaskRequest{TaskId: id, View: o.view, Steps: o.steps, Blobs: true})
	return infoOf(resp.GetTask()), err
}

// CancelTask cancels an enqueued task and returns it. If the task has already finished,
// CancelTask returns it unchanged.
func (c *Client) CancelTask(ctx context.Context, id string) (TaskInfo, error) {
	resp, err := callWithRetry(ctx, c, id, c.tasks.CancelTask, &pb.CancelTaskRequest{TaskId: id})
	return infoOf(resp.GetTask()), err
}

// RetryTask queues a failed, cancelled or expired task again. The task may run at once,
// even before its RunAt, and all its attempts are available again. For a task in any
// other state the error is an *Error with reason TASK_NOT_FINISHED. That error may also
// mean that RetryTask succeeded but its first answer was lost.
func (c *Client) RetryTask(ctx context.Context, id string) (TaskInfo, error) {
	resp, err := callWithRetry(ctx, c, id, c.tasks.RetryTask, &pb.RetryTaskRequest{TaskId: id})
	return infoOf(resp.GetTask()), err
}

// DeleteTask deletes a task that has its outcome, as if its retention had passed: it can't be read or
// retried any more, and its ID is free. For any other task the error is an *Error with reason
// TASK_NOT_FINISHED. TASK_NOT_FOUND may also mean that DeleteTask succeeded but its first answer was lost.
func (c *Client) DeleteTask(ctx context.Context, id string) error {
	_, err := callWithRetry(ctx, c, id, c.tasks.DeleteTask, &pb.DeleteTaskRequest{TaskId: id})
	return err
}

// Explain returns the reason why an enqueued task is in its current state.
func (c *Client) Explain(ctx context.Context, id string) (Explanation, error) {
	resp, err := callWithRetry(ctx, c, id, c.tasks.ExplainTask, &pb.ExplainTaskRequest{TaskId: id})
	return explanationOf(resp), err
}
