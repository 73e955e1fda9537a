//go:build unix

package embedded_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"reparto"
	"reparto/internal/test/testkit"
	"reparto/worker"
	"reparto/worker/typed"
)

// This file has the code of docs/guides/asynq.md.

var SyncShop = typed.DefineJob[int]("shop.sync", typed.Options{
	MaxAttempts: 4, // counts the first too
	Backoff:     typed.Backoff{Initial: 30 * time.Second},
})

func requestSync(ctx context.Context, c *typed.Client, shop int) (id string, err error) {
	return SyncShop.Enqueue(ctx, c, shop, typed.Options{Unique: fmt.Sprint("sync:", shop)})
}

func workQueues(ctx context.Context, b *reparto.Balancer, critical, low worker.Handlers) error {
	const drain = 8 * time.Second // asynq's ShutdownTimeout
	queues, ctx := errgroup.WithContext(ctx)
	queues.Go(func() error { return b.Work(ctx, critical, worker.Options{Slots: 6, DrainTimeout: drain}) })
	queues.Go(func() error { return b.Work(ctx, low, worker.Options{Slots: 2, DrainTimeout: drain}) })
	return queues.Wait()
}

func TestGuide_FromAsynq_SyncsAgainBesideAFullQueue(t *testing.T) {
	t.Parallel()
	b, ctx := start(t, reparto.Options{Store: "memory:"}), patient(t)
	c, urgent := b.Client(), typed.DefineJob[int]("urgent", typed.Options{Priority: 1})
	_, err := urgent.EnqueueAll(ctx, c, make([]int, 20))
	check(t, err)
	request := func() string {
		id, err := requestSync(ctx, c, 7)
		check(t, err)
		return id
	}
	first, duplicate := request(), request()

	ended := make(chan struct{})
	defer close(ended)
	critical := urgent.Handlers(func(context.Context, worker.Task, int) error {
		<-ended
		return nil
	})
	low := SyncShop.Handlers(func(context.Context, worker.Task, int) error { return nil })
	testkit.Background(t, func(ctx context.Context) error { return workQueues(ctx, b, critical, low) })
	check(t, SyncShop.Wait(ctx, c, first))
	second := request()
	check(t, SyncShop.Wait(ctx, c, second))
	if duplicate != first || second == first {
		t.Errorf("the first job is %s, its duplicate %s, and the one after its success %s", first, duplicate, second)
	}
}
