package balance

import (
	"testing"
	"time"

	"reparto/internal/core/task"
)

func (r *coldRig) wantWaits(id, want string) {
	r.t.Helper()
	r.settle()
	ref, _ := r.s.Find(id)
	x, _ := r.s.Explain(r.now, ref)
	if got := x.WaitsFor.String(); got != want {
		r.t.Fatalf("task %s waits for %q, want %q", id, got, want)
	}
}

func TestWaits_SeveralAtOnce_EndOneByOne(t *testing.T) {
	r := newColdRig(t, Options{})
	r.limits = map[string]task.FunctionLimits{"f": {KeyOrder: task.StrictOrder}}
	r.reset()
	dependency, first, last := r.task(0, "other"), r.task(1, "k"), r.task(2, "k")
	dependency.Function = "g"
	last.Durable.RunAt, last.Durable.Manual = r.now.Add(time.Minute), true
	last.SetAfter(task.After{IDs: []string{dependency.ID}, Count: 1, Open: 1, OmitResults: true})
	for _, tk := range []*task.Task{dependency, first, last} {
		r.enqueue(tk)
	}
	r.wantWaits(first.ID, "")
	r.wantWaits(last.ID, "delay+dependencies+answer+turn")
	r.restart()
	r.wantWaits(last.ID, "delay+dependencies+answer+turn")

	r.advance(time.Minute)
	r.wantWaits(last.ID, "dependencies+answer+turn")
	r.join("g", 1, 0)
	r.drain()
	r.resolve()
	r.wantWaits(last.ID, "answer+turn")

	r.join("f", 1, 0)
	r.settle()
	r.answer(0, &task.Failure{Retry: true, RetryAfter: time.Minute})
	r.wantWaits(first.ID, "backoff")
	r.advance(time.Minute)
	r.restart()
	r.join("g", 1, 0)
	r.advance(time.Second)
	r.wantWaits(first.ID, "")
	ref, _ := r.s.Find(first.ID)
	r.s.FreezeForCancel(r.now, ref, r.now.Add(time.Minute))
	r.wantWaits(first.ID, "cancel")
	r.s.Cancel(r.now, ref, task.ReasonCancelled)
	r.wantWaits(last.ID, "answer")
}
