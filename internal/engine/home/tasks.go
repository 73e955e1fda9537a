package home

import (
	"context"
	"errors"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

// RetryTask is like the dispatcher's, but queues the task at the home of its function.
func (r *Router) RetryTask(ctx context.Context, id string, opt dispatch.RetryOptions) (*task.Record, error) {
	if opt.DryRun || opt.RepeatedCall != nil { // a dry run only reads the store, and a gRPC method has no home
		return r.Dispatcher.RetryTask(ctx, id, opt)
	}
	q := request{
		Retry: id, UnlessOutdated: opt.UnlessOutdated, From: opt.From, Delay: opt.Delay,
		RepeatFailed: opt.Repeat.All, RepeatSteps: opt.Repeat.Steps, DropSignal: opt.DropSignal,
		NoRepeats: opt.Limits.NoRepeats, NoUndone: opt.Limits.NoUndone,
	}
	t, err := r.retryHere(ctx, q) // before the time limit begins, since it may read a large run
	limited, cancel := r.box.Limit.Begin(ctx)
	defer cancel()
	for {
		if errors.Is(err, dispatch.ErrNotHome) {
			t, err = r.retryElsewhere(ctx, limited, q)
		}
		if !errors.Is(err, dispatch.ErrNotHome) {
			return t, err
		}
		if err := r.awaitChange(ctx, limited); err != nil {
			return nil, err
		}
		t, err = r.retryHere(ctx, q)
	}
}

func (r *Router) retryHere(ctx context.Context, q request) (*task.Record, error) {
	return r.Dispatcher.RetryTask(ctx, q.Retry, dispatch.RetryOptions{
		UnlessOutdated: q.UnlessOutdated, Delay: q.Delay,
		Limits: task.RetryLimits{NoRepeats: q.NoRepeats, NoUndone: q.NoUndone},
		Retry: task.Retry{
			From: q.From, DropSignal: q.DropSignal,
			Repeat: task.Repeat{All: q.RepeatFailed, Steps: q.RepeatSteps},
		},
	})
}

func (r *Router) retryElsewhere(ctx, limited context.Context, q request) (*task.Record, error) {
	t, err := r.Task(ctx, q.Retry)
	if err != nil {
		return nil, err
	}
	journal := r.Homes()[t.Function].Journal
	if journal == 0 || r.beat.Load().Own == 0 {
		return nil, dispatch.ErrNotHome
	}
	// retryHere has checked the limits. Only a retry from a name could repeat what the task has saved since then.
	q.NoRepeats = q.NoRepeats && q.From != ""
	return r.change(ctx, limited, journal, t, q)
}

// CancelUnless is like the dispatcher's, but also for a task of another balancer.
func (r *Router) CancelUnless(ctx context.Context, id string, spare dispatch.Spare) (*task.Record, error) {
	t, err := r.Dispatcher.CancelUnless(ctx, id, spare)
	if err != nil || t.State.Terminal() || spare.Running && t.State == task.Running {
		return t, err
	}
	return r.change(ctx, ctx, t.Journal.ID, t, request{Cancel: id, EvenRunning: !spare.Running, UnlessAcknowledged: spare.Acknowledged})
}

// change sends a request about a task to the holder of a node journal, waits for the answer until
// limited ends, and returns the task as it is then.
func (r *Router) change(ctx, limited context.Context, journal uint32, t *task.Record, q request) (*task.Record, error) {
	verdicts, err := r.ask(limited, journal, q, 1)
	if err != nil {
		return nil, r.unanswered(ctx, t.Function, journal, err)
	}
	if err := verdicts[0].Refusal.err(); err != nil {
		return nil, err
	}
	return r.Task(ctx, t.ID)
}
