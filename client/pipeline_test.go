package client

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	pb "reparto/gen/reparto/v1"
)

func TestEnqueueAll_ThreeRequests_OverlapOnlyIfTheOrderDoesNotMatter(t *testing.T) {
	for ordered, rounds := range map[bool]time.Duration{false: 2, true: 3} {
		synctest.Test(t, func(t *testing.T) {
			k := newFakeDurable(t)
			k.before = func(context.Context, *pb.EnqueueRequest) error { time.Sleep(time.Second); return nil }
			k.after = func(resp *pb.EnqueueResponse) error {
				for _, r := range resp.Results {
					r.Ordered = ordered
				}
				return nil
			}
			began := time.Now()
			results := k.client().EnqueueAll(t.Context(), make([]DurableTask, 3*maxBatch))
			if last := results[len(results)-1]; time.Since(began) != rounds*time.Second || last.Err != nil || last.Ordered != ordered {
				t.Errorf("ordered %v: %v for requests of a second each; the last task: %+v", ordered, time.Since(began), last)
			}
		})
	}
}

func TestBatches_CallDoesNotFitBesideAnother_StaysInOneRequest(t *testing.T) {
	b := &batches{senders: maxRequests}
	for _, n := range []int{1, maxBatch} {
		tasks := make([]*enqueuing, n)
		for i := range tasks {
			tasks[i] = &enqueuing{}
		}
		b.add(nil, tasks...)
	}
	if got := len(b.take(anySender(t), nil)); got != 1 {
		t.Errorf("the first request has %d tasks, want 1", got)
	}
}
