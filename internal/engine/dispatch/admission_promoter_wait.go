package dispatch

import (
	"context"
	"errors"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/wire/loop"
)

// follow answers the client of a promoted task, and cancels a task that nobody waits for.
func (p *promoter) follow(c *promoted) {
	answer := Finished{Number: c.client.number, TaskID: c.id}
	select {
	case <-c.enqueued:
		if answer.Err = c.Err; c.Err == nil {
			answer.Outcome, answer.Err = p.await(c)
		} else if c.ctx.Err() != nil {
			answer.Outcome, answer.Err = c.interrupted(nil), nil
		}
	case <-c.ctx.Done():
		answer.Outcome = c.interrupted(nil)
	}
	p.mu.Lock()
	if p.waiting[c.client] == c { // else the client has left, and may use its number again
		p.remove(c.client)
		c.client.Done([]Finished{answer})
	}
	p.mu.Unlock()
	<-c.enqueued
	outlives := c.retried && errors.Is(context.Cause(c.ctx), context.DeadlineExceeded)
	if c.sent && (errors.Is(context.Cause(c.ctx), errAbandoned) || outlives || answer.Err != nil && !c.joinable) {
		p.cancel(c)
	}
}

// cancel cancels a task that may be in the store. If that fails, it ends at its deadline.
func (p *promoter) cancel(c *promoted) {
	if c.Err != nil && !p.arrives(c) {
		return
	}
	tasks := p.store.allTasks()
	if r, err := tasks.CancelUnless(p.life, c.id, Spare{Acknowledged: true}); err == nil && !r.State.Terminal() {
		_, _ = tasks.CancelTask(p.life, c.id) // it has moved to another balancer meanwhile
	}
}

// arrives reports whether a task is stored although its enqueue has failed, and has no new client here.
// A home that did not answer, or its successor, may still read the request.
func (p *promoter) arrives(c *promoted) bool {
	for pause, end := promotePause, time.Now().Add(promotePatience); ; pause = min(2*pause, 8*promotePause) {
		r, err := p.store.Task(p.life, c.id)
		p.mu.Lock()
		joined := p.byID[c.id] > 0
		p.mu.Unlock()
		if joined || err == nil {
			return !joined && sameTask(r, &c.Task) // the ID may be that of another client's task
		}
		if time.Now().After(end) || !loop.Sleep(p.serving, pause) {
			return false
		}
	}
}

// await returns the outcome of a task that is enqueued. While the balancer drains, it waits
// only for a task that runs. The client submits any other again, so that one is cancelled, unless
// the client will join it.
func (p *promoter) await(c *promoted) (task.Outcome, error) {
	if err := p.rerun(c); err != nil {
		return task.Outcome{}, err
	}
	for withdrawn := false; ; {
		r, err := p.waitOnce(c)
		if err == nil && !r.State.Terminal() && r.State != task.Running && p.serving.Err() != nil && c.ctx.Err() == nil {
			if c.joinable || c.Task.ID != c.id { // other callers may rely on it
				return shutdown(0), nil
			}
			withdrawn = true
			r, err = p.store.allTasks().CancelUnless(c.ctx, c.id, Spare{Running: true, Acknowledged: true})
		}
		switch {
		case errors.Is(err, ErrAcknowledged):
			return shutdown(0), nil
		case err == nil && withdrawn && r.State == task.Cancelled && r.Outcome.Failure == nil:
			return shutdown(r.Outcome.Attempt), nil
		case err == nil && r.State.Terminal():
			return p.outcome(c, r), nil
		case c.ctx.Err() != nil:
			return c.interrupted(r), nil
		case errors.Is(err, ErrTaskNotFound):
			return task.Outcome{}, err
		case err != nil:
			loop.Sleep(c.ctx, promotePause)
		}
	}
}

// rerun queues the task again if it was promoted before, and ended because its client left or ran
// out of time. A client that submits such a task again expects it to run, as with other functions.
func (p *promoter) rerun(c *promoted) error {
	if !c.joinable || !c.Existed || c.State != task.Cancelled && c.State != task.Expired {
		return nil
	}
	r, err := p.store.Task(c.ctx, c.id)
	if err == nil && endedUnanswered(r) && r.Durable.Retention == c.Task.Durable.Retention {
		var opt RetryOptions
		if r.CallsWithAuthorization() {
			opt.RepeatedCall = &c.Task
		}
		_, err = p.store.allTasks().RetryTask(c.ctx, c.id, opt)
		c.sent, c.retried = err == nil, err == nil
	}
	if errors.Is(err, ErrNotFinished) || c.ctx.Err() != nil {
		return nil
	}
	return err
}

// endedUnanswered reports whether a cancelled or expired task has no failure, or only that of its function's MaxWait.
func endedUnanswered(r *task.Record) bool {
	o := task.Outcome{State: r.State, Failure: r.Outcome.Failure}
	return o.Failure == nil || o.WaitedTooLong()
}

// waitOnce waits for a task until the drain begins, and from then on for a short time.
func (p *promoter) waitOnce(c *promoted) (*task.Record, error) {
	ctx, cancel := context.WithCancel(c.ctx)
	defer cancel()
	if p.serving.Err() == nil {
		defer context.AfterFunc(p.serving, cancel)()
	} else {
		defer time.AfterFunc(promotePause, cancel).Stop()
	}
	return p.store.allTasks().WaitTask(ctx, c.Task.ID)
}

// outcome returns the outcome of a finished task, with a result in the form that its client
// can take. If that fails, the result stays in the blob store, and the border reports it.
func (p *promoter) outcome(c *promoted, r *task.Record) task.Outcome {
	o := r.Outcome
	o.State = r.State
	if o.Blob == nil || c.Task.TakesBlob || p.opt.Blobs == nil || o.Blob.Size > int64(p.opt.MaxPayload) {
		return o
	}
	select {
	case p.copies <- struct{}{}:
		defer func() { <-p.copies }()
	case <-c.ctx.Done():
		return c.interrupted(r)
	}
	if result, err := p.opt.Blobs.Read(c.ctx, o.Blob); err == nil {
		o.Result, o.Blob = result, nil
	}
	return o
}

// interrupted returns the outcome for a client after c.ctx has ended. last is the task as it was
// last read, or nil.
func (c *promoted) interrupted(last *task.Record) task.Outcome {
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

// awaitIdle returns when the promoter has no task left, or with ctx's error.
func (p *promoter) awaitIdle(ctx context.Context) error {
	for {
		p.mu.Lock()
		idle := p.tasks == 0
		p.mu.Unlock()
		if idle {
			return nil
		}
		if loop.Sleep(ctx, drainCheck); ctx.Err() != nil {
			return ctx.Err()
		}
	}
}
