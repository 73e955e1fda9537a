package cluster

import (
	"errors"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestRescheduleTask_HeldByAnother_HasTheSameResults(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueueManual(t, "t", time.Minute)
		_, err := b.RescheduleTask(t.Context(), "t", task.NewTime{Delay: 1000 * time.Hour})
		if late, is := errors.AsType[*task.PastDeadlineError](err); !is || !late.Deadline.After(time.Now()) {
			t.Errorf("beyond its deadline: %v", err)
		}
		at := time.Now().Add(1000 * time.Hour)
		r, err := b.RescheduleTask(t.Context(), "t", task.NewTime{At: at, TTL: time.Hour})
		if err != nil || !r.Due.Equal(at) || !r.Deadline.Equal(at.Add(time.Hour)) {
			t.Fatalf("%+v, %v", r, err)
		}
		if r, err := b.RescheduleTask(t.Context(), "t", task.NewTime{}); err != nil || !r.AwaitsAnswer() {
			t.Fatalf("%+v, %v", r, err)
		}
		_, err = b.RescheduleTask(t.Context(), "t", task.NewTime{})
		if other, is := errors.AsType[*task.NotReschedulableError](err); !is || other.WaitsFor != "an answer" {
			t.Errorf("after its time: %v", err)
		}
	})
}

func TestRescheduleTask_HolderHangs_ReturnsAnError(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueueManual(t, "t", time.Minute)
		time.Sleep(20 * time.Second)
		a.store.cut.Store(true)
		if _, err := b.RescheduleTask(t.Context(), "t", task.NewTime{}); !errors.As(err, new(*dispatch.StoreError)) {
			t.Errorf("got %v", err)
		}
	})
}
