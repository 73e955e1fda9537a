package client

import (
	"context"
	"time"

	"reparto/internal/wire/callwait"
	"reparto/internal/wire/stopped"
)

// Submit submits a task and blocks until it has its outcome or ctx ends. If ctx ends,
// Submit cancels the task. If the deadline of ctx is sooner than Timeout, it is the
// task's time limit.
//
// If the task failed, the error is a *TaskError. Otherwise it is an *Error, which says
// why there is no outcome. errors.Is(err, context.DeadlineExceeded) is true if a time
// limit passed, errors.Is(err, context.Canceled) if ctx was cancelled.
//
// A task that has not been sent waits for a connection, for at most the connect timeout.
// If the connection breaks after the task was sent, the Client submits it again if it is
// Idempotent, if it lingers at the same balancer, or if the balancer reports that it never
// ran; otherwise the error wraps ErrFateUnknown. Timeout also applies on a broken
// connection: if no outcome arrives within a second after it, Submit returns an error with
// reason TASK_EXPIRED that wraps ErrFateUnknown.
//
// Submit blocks while the maximum number of tasks is in flight; see WithMaxInFlight.
func (c *Client) Submit(ctx context.Context, t Task) (Outcome, error) {
	if ctx.Err() != nil {
		return Outcome{}, errContext(ctx, t.ID)
	}
	c.opt.prepare(ctx, &t)
	defer callwait.Begin(ctx, t.Function)()
	k := c.spare()
	k.deadline = t.begin(ctx)
	k.task = t
	if c.opt.tracer != nil {
		return c.submitTraced(ctx, k)
	}
	return c.submit(ctx, k)
}

func (c *Client) submit(ctx context.Context, k *call) (Outcome, error) {
	end, err := c.admit(ctx, k)
	if err != nil {
		c.recycle(k)
		return Outcome{}, stopped.Note(ctx, err)
	}
	select {
	case <-k.done:
	case <-end:
		if err := errContext(ctx, k.task.ID); c.abandon(k, err) {
			return Outcome{}, err
		}
		<-k.done
	}
	out, err := k.out, k.err
	if k.sent { // else it may still be in pending
		c.recycle(k)
	}
	return out, stopped.Note(ctx, err) // the task expires at the deadline of ctx
}

// SubmitFunc submits a task and returns. It calls done exactly once, with what Submit
// would have returned. done may be nil.
//
// One goroutine calls all done functions of a Client, one after another: done must not
// block, and must not call Close. A task stays in flight until its done function has
// returned, and SubmitFunc blocks while the maximum number is in flight; see
// WithMaxInFlight. So a done function must submit further tasks with SubmitNext: with
// SubmitFunc it could deadlock. If the Client is already closed, SubmitFunc calls done
// before it returns.
func (c *Client) SubmitFunc(ctx context.Context, t Task, done func(Outcome, error)) {
	c.submitFunc(ctx, &t, done, false)
}

// SubmitNext is SubmitFunc for use inside done functions. It blocks only while the
// maximum number of tasks have no outcome yet, and never waits for a done function to
// return. It has priority over blocked calls of Submit and SubmitFunc.
func (c *Client) SubmitNext(ctx context.Context, t Task, done func(Outcome, error)) {
	c.submitFunc(ctx, &t, done, true)
}

func (c *Client) submitFunc(ctx context.Context, t *Task, done func(Outcome, error), next bool) {
	if done == nil {
		done = func(Outcome, error) {}
	}
	c.opt.prepare(ctx, t)
	deadline := t.begin(ctx)
	if c.opt.tracer != nil {
		done = t.trace(ctx, &c.opt, done)
	}
	if stopped.IsObserved(ctx) {
		done = reportingToWorker(ctx, t.Function, done)
	}
	if !c.admitFunc(ctx, t, deadline, done, next) {
		done(Outcome{}, c.errClosed(t.ID))
	}
}

// reportingToWorker reports a handler's call to its worker, and returns a done function that reports the call's end.
func reportingToWorker(ctx context.Context, function string, done func(Outcome, error)) func(Outcome, error) {
	end := callwait.Begin(ctx, function)
	return func(o Outcome, err error) {
		end()
		done(o, stopped.NoteFor(ctx, "client.Client.SubmitFunc", err))
	}
}

// admitFunc admits a call of SubmitFunc, or settles it with the error that prevents this.
// It returns false if the Client is closed.
func (c *Client) admitFunc(ctx context.Context, t *Task, deadline time.Time, done func(Outcome, error), next bool) bool {
	err := t.check()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return false
	}
	c.callbacks.start()
	k := c.callbacks.spare()
	k.task, k.deadline, k.fn = *t, deadline, done
	if err == nil {
		err = c.admitLocked(ctx, k, next)
	}
	if err != nil {
		c.inFlight.settle(k, Outcome{}, err)
		return true
	}
	c.watch(ctx, k)
	return true
}

// admit adds the call to pending once the limiter admits it. The caller must wait on end
// for the end of ctx; end is nil if a watch does that.
func (c *Client) admit(ctx context.Context, k *call) (end <-chan struct{}, err error) {
	if err := k.task.check(); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.admitLocked(ctx, k, false); err != nil {
		return nil, err
	}
	end = ctx.Done()
	again := end == c.inFlight.lastDone
	c.inFlight.lastDone = end
	if !again || c.inFlight.limiter.Unfinished() == 1 { // a watch would be for this call alone
		return end, nil
	}
	c.watch(ctx, k)
	return nil, nil
}

// admitLocked adds the call to pending once the limiter admits it, and releases c.mu
// while it waits. next is true for SubmitNext.
func (c *Client) admitLocked(ctx context.Context, k *call, next bool) error {
	if turn := c.inFlight.limiter.Acquire(next); turn != nil {
		if err := c.await(ctx, k, turn); err != nil {
			return err
		}
	}
	if c.closed {
		c.inFlight.limiter.Release()
		return c.errClosed(k.task.ID)
	}
	k.number = c.inFlight.table.Put(k)
	c.inFlight.pending = append(c.inFlight.pending, k)
	c.streams.start()
	c.streams.wake()
	c.streams.scheduleExpiry(k)
	return nil
}

// await blocks until the limiter admits the call. Close waits for await, so that the done
// function of SubmitFunc is still called. The caller holds c.mu; await releases it while
// it blocks.
func (c *Client) await(ctx context.Context, k *call, turn chan struct{}) (err error) {
	k.since = time.Now() // time in the limiter counts as waiting for a stream
	c.inFlight.watches.Add(1)
	c.mu.Unlock()
	var limit <-chan time.Time
	if !k.deadline.IsZero() {
		timer := time.NewTimer(time.Until(k.deadline.Add(grace)))
		defer timer.Stop()
		limit = timer.C
	}
	select {
	case <-turn:
	case <-ctx.Done():
		err = errContext(ctx, k.task.ID)
	case <-limit:
		err = c.errExpired(k.task.ID, "before "+c.target+" took it")
	}
	c.mu.Lock()
	c.inFlight.watches.Done()
	if err != nil {
		c.inFlight.limiter.Withdraw(turn)
	}
	return err
}
