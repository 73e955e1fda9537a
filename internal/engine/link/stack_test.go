package link

import (
	"testing"
	"testing/synctest"

	"reparto/internal/core/task"
	"reparto/internal/engine/dispatch"
)

func TestHandover_WorkerOfPeer_SeesKeyAndPriorityAndReturnsItsStack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c := newNetwork(), newClient()
		a, b := start(t, n, "a", dispatch.Options{}, Options{}), start(t, n, "b", dispatch.Options{}, Options{})
		w := b.work(t, "w", 1, nil, "f")
		meet()
		sent := newTask("f")
		sent.Key, sent.Priority = "acme", 2
		a.submit(t, c, 1, sent)
		x := w.task(t, 0)
		if x.Key != "acme" || x.Priority != 2 {
			t.Errorf("the worker sees the key %q and priority %d", x.Key, x.Priority)
		}
		w.Results([]dispatch.Result{{TaskID: x.TaskID, Token: x.Token, Failure: &task.Failure{Reason: "BAD", Stack: "main.go:7"}}})
		if f := c.outcome(t, 1).Failure; f == nil || f.Stack != "main.go:7" {
			t.Errorf("the owner has the failure %+v", f)
		}
	})
}
