package dispatch

import (
	"context"
	"errors"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// followRelayed answers the client of a relayed task, and cancels a task that nobody waits for.
func (d *Dispatcher) followRelayed(c *relayed) {
	answer := Finished{Number: c.client.number, TaskID: c.id}
	select {
	case <-c.enqueued:
		if answer.Err = c.Err; c.Err == nil {
			answer.Outcome, answer.Err = d.awaitRelayed(c)
		} else if c.ctx.Err() != nil {
			answer.Outcome, answer.Err = c.interrupted(nil), nil
		}
	case <-c.ctx.Done():
		answer.Outcome = c.interrupted(nil)
	}
	d.mu.Lock()
	if d.relay.waiting[c.client] == c { // else the client has left, and may use its number again
		d.relay.remove(c.client)
		c.client.Done([]Finished{answer})
	}
	d.mu.Unlock()
	<-c.enqueued
	outlives := c.retried && errors.Is(context.Cause(c.ctx), context.DeadlineExceeded)
	if c.sent && (errors.Is(context.Cause(c.ctx), errAbandoned) || outlives || answer.Err != nil && !c.joinable) {
		d.cancelRelayed(c)
	}
}

// cancelRelayed cancels a task that may be in the store. If that fails, it ends at its deadline.
func (d *Dispatcher) cancelRelayed(c *relayed) {
	if c.Err != nil { // the ID may be that of another client's task
		if r, err := d.Task(d.reader.ctx, c.id); err != nil || !sameTask(r, &c.Task) {
			return
		}
	}
	if c.joinable {
		if r, err := d.Task(d.reader.ctx, c.id); err == nil && !r.Durable.Submitted {
			return // a call of Enqueue has been answered with it
		}
	}
	_, _ = d.relay.route.CancelTask(d.reader.ctx, c.id)
}

// awaitRelayed returns the outcome of a task that is enqueued. While the balancer drains, it waits
// only for a task that runs. The client submits any other again, so that one is cancelled, unless
// the client will join it.
func (d *Dispatcher) awaitRelayed(c *relayed) (task.Outcome, error) {
	if err := d.rerun(c); err != nil {
		return task.Outcome{}, err
	}
	for withdrawn := false; ; {
		r, err := d.waitOnce(c)
		if err == nil && !r.State.Terminal() && r.State != task.Running && d.relay.serving.Err() != nil && c.ctx.Err() == nil {
			if c.joinable {
				return shutdown(0), nil
			}
			withdrawn = true
			r, err = d.relay.route.CancelWaiting(c.ctx, c.id)
		}
		switch {
		case err == nil && withdrawn && r.State == task.Cancelled && r.Outcome.Failure == nil:
			return shutdown(r.Outcome.Attempt), nil
		case err == nil && r.State.Terminal():
			return d.relayedOutcome(c, r), nil
		case c.ctx.Err() != nil:
			return c.interrupted(r), nil
		case errors.Is(err, ErrTaskNotFound):
			return task.Outcome{}, err
		case err != nil:
			loop.Sleep(c.ctx, relayPause)
		}
	}
}

// rerun queues the task again if it was relayed before, and ended because its client left or ran
// out of time. A client that submits such a task again expects it to run, as with other functions.
func (d *Dispatcher) rerun(c *relayed) error {
	if !c.joinable || !c.Existed || c.State != task.Cancelled && c.State != task.Expired {
		return nil
	}
	r, err := d.Task(c.ctx, c.id)
	if err == nil && r.Outcome.Failure == nil && r.Durable.Retention == c.Task.Durable.Retention {
		_, err = d.relay.route.RetryTask(c.ctx, c.id)
		c.sent, c.retried = err == nil, err == nil
	}
	if errors.Is(err, ErrNotFinished) || c.ctx.Err() != nil {
		return nil
	}
	return err
}

// waitOnce waits for a task until the drain begins, and from then on for a short time.
func (d *Dispatcher) waitOnce(c *relayed) (*task.Record, error) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	if d.relay.serving.Err() == nil {
		defer context.AfterFunc(d.relay.serving, cancel)()
	} else {
		defer time.AfterFunc(relayPause, cancel).Stop()
	}
	return d.relay.route.WaitTask(ctx, c.id)
}

// relayedOutcome returns the outcome of a finished task, with a result in the form that its client
// can take. If that fails, the result stays in the blob store, and the border reports it.
func (d *Dispatcher) relayedOutcome(c *relayed, r *task.Record) task.Outcome {
	o := r.Outcome
	o.State = r.State
	if o.Blob == nil || c.Task.TakesBlob || d.opt.Blobs == nil || o.Blob.Size > int64(d.opt.MaxPayload) {
		return o
	}
	select {
	case d.relay.copies <- struct{}{}:
		defer func() { <-d.relay.copies }()
	case <-c.ctx.Done():
		return c.interrupted(r)
	}
	if result, err := d.opt.Blobs.Read(c.ctx, o.Blob); err == nil {
		o.Result, o.Blob = result, nil
	}
	return o
}

// interrupted returns the outcome for a client after c.ctx has ended. last is the task as it was
// last read, or nil.
func (c *relayed) interrupted(last *task.Record) task.Outcome {
	switch {
	case errors.Is(c.ctx.Err(), context.DeadlineExceeded):
		return task.Outcome{State: task.Expired, WasRunning: last != nil && last.State == task.Running}
	case c.joinable:
		return shutdown(0)
	}
	return shutdown(1) // it may still run
}

// shutdown returns the outcome of a task that the balancer can't wait for, after so many attempts.
func shutdown(attempts int) task.Outcome {
	return task.Outcome{State: task.Cancelled, Attempt: attempts, Failure: &task.Failure{Reason: task.CancelShutdown, Message: ErrDraining.Error()}}
}

// awaitRelay returns when the relay has no task left, or with ctx's error.
func (d *Dispatcher) awaitRelay(ctx context.Context) error {
	for {
		d.mu.Lock()
		idle := d.relay.tasks == 0
		d.mu.Unlock()
		if idle {
			return nil
		}
		if loop.Sleep(ctx, drainCheck); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}
