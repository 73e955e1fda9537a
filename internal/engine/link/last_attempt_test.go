package link

import (
	"testing"
	"testing/synctest"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
	"reparto/internal/store/memory"
)

func TestHandOver_Retries_OnlyTheLastAttemptIsMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork()
		a := start(t, n, "a", dispatch.Options{Store: memory.New()}, Options{})
		w := start(t, n, "b", dispatch.Options{}, Options{}).work(t, "w", 1, nil, "f")
		meet()
		a.enqueue(t, "t")
		for i, want := range []bool{false, false, true} {
			got := w.task(t, i)
			if got.Last != want || int(got.Counted) != i+1 {
				t.Errorf("attempt %d: Last is %v, and it counts as %d", got.Attempt, got.Last, got.Counted)
			}
			failure := &task.Failure{Reason: "BUSY", Retry: true}
			w.Results([]dispatch.Result{{TaskID: got.TaskID, Attempt: got.Attempt, Token: got.Token, Failure: failure}})
		}
	})
}
