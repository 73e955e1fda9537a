package worker

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"reparto/worker/internal/failure"
	"reparto/worker/internal/standin"
	"reparto/worker/internal/steps"
)

// RetryPolicy says which errors of a handler ask for another attempt, and after what time. The
// task's MaxAttempts still limits the attempts. An error that the handler has wrapped with Retry or
// Fatal keeps that choice, and a panic is never retried. Around the handler of a typed.Job, a policy
// replaces the rule that every error is retried.
//
//	policy := worker.RetryPolicy{On: []error{ErrRateLimited}, Backoff: time.Second}
//	worker.Handlers{"mail": policy.Wrap(mail)} // or handlers.With(policy.Wrap)
type RetryPolicy struct {
	// An error is retried if it matches one of On, as in errors.Is, or if If returns true. With
	// neither, every error is retried that has no reason from Fail. If today's code does not fit
	// what the run has saved, that is always retried, so that a rollback helps.
	On []error
	If func(error) bool
	// Backoff is the wait after the first failure. It doubles with each further one, up to
	// MaxBackoff. 0: the backoff of the task or the balancer, with its own maximum and jitter.
	Backoff time.Duration
	// MaxBackoff is the longest wait. 0: an hour, or Backoff if that is longer.
	MaxBackoff time.Duration
	// Jitter shortens each wait by a random part of up to this fraction, from 0 to 1.
	Jitter float64
}

// Wrap returns h with the policy.
func (p RetryPolicy) Wrap(h Handler) Handler {
	return inheritRetries(h, func(ctx context.Context, t Task) ([]byte, error) {
		defer func() { p.addTo(steps.RunIn(ctx), t) }() // also after a panic
		result, err := h(ctx, t)
		if j, ok := ctx.Value(jobKey{}).(*job); ok && j.steps.Load().Advanced() {
			t.CountedAttempt = 1
		}
		return result, p.Apply(t, err)
	})
}

// addTo lets the policy decide about an error that the run gives in place of the handler's outcome.
func (p RetryPolicy) addTo(run *steps.Run, t Task) {
	if run != nil {
		task := t // a copy, so that t stays on the stack of a task without steps
		run.AddRetryRule(func(err error) error { return p.Apply(task, err) })
	}
}

// Apply returns err, wrapped as by Retry if the policy retries it. A StreamHandler can call it.
func (p RetryPolicy) Apply(t Task, err error) error {
	err = failure.Finite(err)
	if err == nil || steps.OnlySuspends(err) {
		return err
	}
	e := failure.Combine(err)
	if e.RetryByDefault == failure.Yes {
		err = &failure.Error{Err: err, RetryByDefault: failure.No}
		e = failure.Combine(err)
	}
	defer standin.Unnoticed(err)()
	retriesAll := len(p.On) == 0 && p.If == nil
	matches := e.NeedsRollback() || retriesAll && e.Unexpected() ||
		slices.ContainsFunc(p.On, func(target error) bool { return errors.Is(err, target) }) || p.If != nil && p.If(err)
	if !matches || e.Retry != failure.Unset {
		return err
	}
	wait := cmp.Or(max(p.MaxBackoff, 0), max(time.Hour, p.Backoff))
	if doublings := max(cmp.Or(t.CountedAttempt, t.Attempt)-1, 0); p.Backoff <= wait>>doublings {
		wait = max(p.Backoff, 0) << doublings
	}
	if p.Jitter > 0 {
		wait -= time.Duration(rand.Float64() * min(p.Jitter, 1) * float64(wait))
	}
	return &failure.Error{Err: err, Retry: failure.Yes, After: wait, ByPolicy: true}
}
