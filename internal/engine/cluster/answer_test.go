package cluster

import (
	"errors"
	"testing"
	"time"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func (b *balancer) enqueueManual(t *testing.T, id string, delay time.Duration) {
	t.Helper()
	batch := []dispatch.Enqueuing{{Task: durable(id)}}
	batch[0].Task.Durable = &task.Durable{Manual: true, RunAt: time.Now().Add(delay), TTL: time.Hour, Retention: time.Hour}
	if b.Enqueue(t.Context(), batch); batch[0].Err != nil {
		t.Fatal(batch[0].Err)
	}
}

func TestAnswerTask_HeldByAnother_EndsItOnce(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueueManual(t, "t", time.Minute)
		no := &task.Answer{TaskID: "t", Function: "f", Attempt: 1, Principal: "lead", Failure: &task.Failure{Reason: "REJECTED", Message: "no"}}
		if _, err := b.AnswerTask(t.Context(), no); !errors.As(err, new(*task.EarlyAnswerError)) {
			t.Errorf("before its time: %v", err)
		}
		time.Sleep(2 * time.Minute)
		if x, err := b.ExplainTask(t.Context(), "t"); err != nil || !x.Record.AwaitsAnswer() {
			t.Errorf("its explanation: %+v, %v", x, err)
		}
		if r, err := b.AnswerTask(t.Context(), no); err != nil || !no.IsOutcomeOf(r) || r.Attempts[0].Principal != "lead" {
			t.Fatalf("%+v, %v", r, err)
		}
		if _, err := a.RetryTask(t.Context(), "t", dispatch.RetryOptions{}); err != nil {
			t.Fatal(err)
		}
		if r, err := b.AnswerTask(t.Context(), no); err != nil || !r.AwaitsAnswer() {
			t.Errorf("after a retry, a copy of the answer gives %+v, %v", r, err)
		}
	})
}

func TestAnswerTask_HolderHangs_ReturnsAnErrorUntilTheTaskIsAdopted(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueueManual(t, "t", 0)
		time.Sleep(20 * time.Second)
		a.store.cut.Store(true)
		yes := &task.Answer{TaskID: "t", Function: "f", Attempt: 1, Result: []byte("yes")}
		if _, err := b.AnswerTask(t.Context(), yes); !errors.As(err, new(*dispatch.StoreError)) {
			t.Errorf("%v, want a StoreError", err)
		}
		time.Sleep(time.Minute)
		if r, err := b.AnswerTask(t.Context(), yes); err != nil || !yes.IsOutcomeOf(r) {
			t.Errorf("later: %+v, %v", r, err)
		}
	})
}

func TestAnswerTask_HeldByAnother_KeepsTheMarkOfAJSONString(t *testing.T) {
	pair(t, func(t *testing.T, a, b *balancer) {
		a.enqueueManual(t, "t", 0)
		text := &task.Answer{TaskID: "t", Function: "f", Attempt: 1, Result: []byte(`"Ada"`), JSONString: true}
		r, err := b.AnswerTask(t.Context(), text)
		if err != nil || !r.Outcome.JSONString {
			t.Errorf("%+v, %v", r, err)
		}
	})
}
