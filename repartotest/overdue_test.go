package repartotest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"reparto/client"
	"reparto/internal/test/testkit"
	"reparto/repartotest"
	"reparto/worker"
)

func slowJob() client.DurableTask {
	return client.DurableTask{ID: "job", Function: "f", MaxAttempts: 2, AttemptTimeout: time.Second}
}

// awaitStuck returns when the balancer has found that the handler of the job outlives its attempt.
func awaitStuck(t *testing.T, c *client.Client) {
	testkit.Eventually(t, "a stuck handler", func() bool {
		x, err := c.Explain(t.Context(), "job")
		return err == nil && x.Stuck
	})
}

func TestJob_StepOutlivesTheTimeout_RunsOnce(t *testing.T) {
	b := repartotest.Start(t)
	var invoices atomic.Int32
	release := make(chan struct{})
	b.Work(worker.Handlers{"f": worker.RetryByDefault(func(ctx context.Context, _ worker.Task) ([]byte, error) {
		err := worker.Do(ctx, "invoice", func(context.Context) error {
			invoices.Add(1)
			<-release
			return nil
		})
		if err != nil {
			return nil, err
		}
		return nil, worker.Do(ctx, "mail", func(context.Context) error { return nil })
	})}, worker.Options{Slots: 2})
	if _, err := b.Client().Enqueue(t.Context(), slowJob()); err != nil {
		t.Fatal(err)
	}
	awaitStuck(t, b.Client())
	close(release)
	if o, err := b.Client().Wait(t.Context(), "job"); err != nil || o.Attempt != 2 || invoices.Load() != 1 {
		t.Errorf("attempt %d has ended the job with %v, after %d invoices", o.Attempt, err, invoices.Load())
	}
}

func TestJob_RetryWhileRunning_RetryDoesNotWait(t *testing.T) {
	b := repartotest.Start(t)
	release := make(chan struct{})
	defer close(release)
	b.Work(worker.Handlers{"f": worker.RetryByDefault(func(_ context.Context, t worker.Task) ([]byte, error) {
		if t.Attempt == 1 {
			<-release
		}
		return nil, nil
	})}, worker.Options{Slots: 2, RetryWhileRunning: map[string]bool{"f": true}})
	if o, err := b.Client().Run(t.Context(), slowJob()); err != nil || o.Attempt != 2 {
		t.Errorf("attempt %d has ended the job with %v", o.Attempt, err)
	}
}
